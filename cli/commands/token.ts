/** `flotilla token`: makes, lists and removes tokens with limited rights. */

import { invalid } from '../../src/errors.ts'
import { newTokenJson, removedTokenJson, tokenJson } from '../../src/json/tokens.ts'
import { type ListedToken, type Right, requireTokenName, rights } from '../../src/tokens.ts'
import { command, group } from '../command.ts'
import { connect } from '../connection.ts'
import { parseSize, parseValidity } from '../option-values.ts'
import { ago, momentOf, noteLine, printJson, printLine, printLines, sizeOf, tableOf } from '../output.ts'

const addCommand = command({
  command: 'add <name>',
  describe: 'Make a token and print it; it is not shown again',
  builder: parser =>
    parser
      .positional('name', { type: 'string', demandOption: true, describe: 'Name of the token, in lists and on what it changes' })
      .option('may', { choices: rights, default: 'pin' as Right, describe: 'What the token allows; each right includes those before it' })
      .option('prefix', { type: 'string', describe: 'Limit the token to pins whose names begin with this' })
      .option('for', {
        type: 'string',
        describe: 'Validity, such as 12h, 90d or 6mo, or its last day (2027-05-11) [default: until "token rm"]'
      })
      .option('max-pins', { type: 'number', describe: 'Most pins under the prefix' })
      .option('max-bytes', { type: 'string', describe: 'Most bytes of these pins, such as 10GB' })
      .example('$0 token add site --prefix site/ --for 90d --max-pins 1000', 'a token for one customer')
      .epilogue(
        'All ports of all peers accept the token: as "Authorization: Bearer TOKEN", as the password of any user, and as the key of a pinning service. ' +
          'For flotilla itself, put it into the variable FLOTILLA_TOKEN, or a file with it into FLOTILLA_TOKEN_FILE.'
      ),
  async handler({ name, may, prefix, for: time, 'max-pins': pinsMax, 'max-bytes': size, ...options }) {
    requireTokenName(name)
    // An empty prefix mostly comes from an unset variable in a script, and the customer would get the pins of everybody.
    if (prefix === '') throw invalid('--prefix is empty: leave it out for a token for all pins')
    await using client = connect(options)
    const made = await client.addToken(name, {
      may,
      ...(prefix !== undefined && { prefix }),
      ...(time !== undefined && { forMs: parseValidity('--for', time) }),
      ...(pinsMax !== undefined && { pinsMax }),
      ...(size !== undefined && { bytesMax: parseSize('--max-bytes', size) })
    })
    if (options.json) printJson(newTokenJson.write(made))
    else printLine(made.token.reveal())
    noteLine('Ports without passwords go on answering callers without a token, who may do everything there: see flotilla.require_token.')
  }
})

const listCommand = command({
  command: ['ls', 'list'],
  describe: 'List the tokens, with their limits and what they use',
  async handler(options) {
    await using client = connect(options)
    const tokens = await client.tokens()
    if (options.json) for (const token of tokens) printJson(tokenJson.write(token))
    else if (tokens.length > 0)
      printLines(tableOf(['NAME', 'MAY', 'PREFIX', 'PINS', 'BYTES', 'MADE', 'BY', 'UNTIL', 'LAST USED'], tokens.map(rowOf)))
  }
})

function rowOf(token: ListedToken): readonly string[] {
  const { name, may, prefix, pins, pinsMax, bytes, bytesMax, createdAt, createdBy, expireAt, isExpired, lastUsedAt } = token
  return [
    name,
    may,
    prefix || '-',
    pins === null ? '-' : pinsMax === null ? String(pins) : `${pins} of ${pinsMax}`,
    bytesMax === null ? '-' : `${sizeOf(bytes)} of ${sizeOf(bytesMax)}`,
    dayOf(createdAt),
    createdBy || '-',
    expireAt === null ? '-' : isExpired ? 'expired' : dayOf(expireAt),
    lastUsedAt === null ? '-' : ago(lastUsedAt)
  ]
}

function dayOf(ms: number): string {
  return momentOf(ms).slice(0, 10)
}

const removeCommand = command({
  command: 'rm <name>',
  describe: 'End a token on all peers at once; its pins stay',
  builder: parser => parser.positional('name', { type: 'string', demandOption: true, describe: 'Name of the token' }),
  async handler({ name, ...options }) {
    await using client = connect(options)
    const removed = await client.removeToken(name)
    if (options.json) return printJson(removedTokenJson.write(removed))
    const { unconfirmed } = removed
    if (unconfirmed.length > 0)
      noteLine(`${unconfirmed.join(', ')} did not confirm it, and may accept the token until the others are reached again.`)
  }
})

export const tokenCommand = group('token', [addCommand, listCommand, removeCommand])

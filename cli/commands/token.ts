/** `flotilla token`: makes, changes, lists and removes tokens with limited rights. */

import {
  type CallerRights,
  type CustomerRemoval,
  callerJson,
  changedTokenJson,
  customerRemovalJson,
  type ListedToken,
  newTokenJson,
  type RemovedToken,
  removedTokenJson,
  requireTokenName,
  rotatedTokenJson,
  tokenJson
} from '../../src/api/customers.ts'
import type { Name } from '../../src/api/names.ts'
import { type Right, rights } from '../../src/api/rights.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { invalid } from '../../src/errors.ts'
import { counted } from '../../src/text/counted.ts'
import { formatTime } from '../../src/text/time.ts'
import { group } from '../command.ts'
import { canAsk, confirm, yesOption } from '../confirm.ts'
import type { CommonOptions } from '../connection.ts'
import { parseSize, parseValidity } from '../option-values.ts'
import {
  ago,
  deliver,
  formatUtc,
  noteLine,
  Progress,
  printJson,
  printLine,
  printLines,
  section,
  shellWord,
  sizeOrDash,
  tableOf
} from '../output.ts'
import { peerCommand } from '../peer-command.ts'
import { restorableNames, undoLines, withDomains } from './names/restore.ts'
import { fateOfContent } from './pin/remove.ts'

const nameArgument = { type: 'string', demandOption: true, describe: 'Name of the token' } as const
const unlimited = 'unlimited'

const addCommand = peerCommand({
  command: 'add <name>',
  describe: 'Create a token and print it; it is not shown again',
  builder: parser =>
    parser
      .positional('name', { ...nameArgument, describe: 'Name of the token, in lists and on what it changes' })
      .option('may', { choices: rights, default: 'pin' as Right, describe: 'What the token allows; each right includes those before it' })
      .option('prefix', { type: 'string', describe: 'Limit the token to pins whose names begin with this' })
      .option('for', {
        type: 'string',
        describe: 'Validity, such as 12h, 90d or 6mo, or its last day (2027-05-11) [default: until "token rm"]'
      })
      .option('max-pins', { type: 'number', describe: 'Maximum number of pins under the prefix' })
      .option('max-bytes', { type: 'string', describe: 'Maximum total size of these pins, such as 10GB' })
      .option('max-copies', { type: 'number', describe: 'Maximum number of copies of each pin' })
      .example('$0 token add site --prefix site/ --for 90d --max-pins 1000', 'a token for one customer')
      .epilogue(
        'All ports of all peers accept the token: as "Authorization: Bearer TOKEN", as the password of any user, and as the key of a pinning service. ' +
          'For flotilla itself, put it into the variable FLOTILLA_TOKEN, or a file with it into FLOTILLA_TOKEN_FILE.'
      ),
  async handler({ name, may, prefix, for: time, 'max-pins': pinsMax, 'max-bytes': size, 'max-copies': copiesMax, ...options }, client) {
    requireTokenName(name)
    // An empty prefix mostly comes from an unset variable in a script, and the customer would get the pins of everybody.
    if (prefix === '') throw invalid('--prefix is empty: leave it out for a token for all pins')
    const made = await client.addToken(name, {
      may,
      prefix,
      pinsMax,
      copiesMax,
      ...(time !== undefined && { forMs: parseValidity('--for', time) }),
      ...(size !== undefined && { bytesMax: parseSize('--max-bytes', size) })
    })
    await deliverSecret(name, options.json ? JSON.stringify(newTokenJson.write(made)) : made.token.reveal())
    noteRemarks([made])
    noteLine('If a port has neither passwords nor flotilla.require_token, callers without a token may still do everything there.')
  }
})

const listCommand = peerCommand({
  command: ['ls', 'list'],
  describe: 'List the tokens, with their limits and what they use',
  async handler(options, client) {
    const tokens = await client.tokens()
    if (options.json) for (const token of tokens) printJson(tokenJson.write(token))
    else if (tokens.length === 0) noteLine('There are no tokens: "flotilla token add" creates one.')
    else {
      printLines(tableOf(['NAME', 'MAY', 'PREFIX', 'PINS', 'BYTES', 'ADDED', 'BY', 'EXPIRES', 'LAST USED', 'COPIES'], tokens.map(rowOf)))
      if (tokens.some(({ unsizedPins }) => unsizedPins)) noteLine('+: the size of some pins is not known yet, and they are not counted.')
      noteRemarks(tokens)
    }
  }
})

const showCommand = peerCommand({
  command: 'show [name]',
  describe: 'Show the limits of a token and what it uses; without a name, of your own',
  builder: parser => parser.positional('name', { type: 'string', describe: 'Name of the token [default: the one in FLOTILLA_TOKEN]' }),
  async handler({ name, ...options }, client) {
    if (name !== undefined) requireTokenName(name)
    if (name === undefined) return showCaller(await client.caller(), options)
    const token = await client.token(name)
    if (options.json) return printJson(tokenJson.write(token))
    printLines(describeToken(token))
    noteRemarks([token])
  }
})

const editCommand = peerCommand({
  command: 'edit <name>',
  describe: 'Change the right, the validity or the limits of a token; its secret and its pins stay',
  builder: parser =>
    parser
      .positional('name', nameArgument)
      .option('may', { choices: rights, describe: 'What the token allows' })
      .option('for', { type: 'string', describe: `Validity from now on, such as 90d, or its last day (2027-05-11), or "${unlimited}"` })
      .option('max-pins', { type: 'string', describe: `Maximum number of pins under the prefix, or "${unlimited}"` })
      .option('max-bytes', { type: 'string', describe: `Maximum total size of these pins, such as 10GB, or "${unlimited}"` })
      .option('max-copies', { type: 'string', describe: `Maximum number of copies of each new pin, or "${unlimited}"` })
      .option('end-grace', { type: 'boolean', describe: 'Revoke the previous secret now; see "token rotate --grace"' })
      .example('$0 token edit site --for 1y --max-bytes 50GB --max-pins unlimited', 'a larger plan for another year'),
  async handler({ name, may, 'end-grace': endsGrace, ...options }, client) {
    requireTokenName(name)
    const limit = (option: 'for' | 'max-pins' | 'max-bytes' | 'max-copies', parse: (option: string, text: string) => number) => {
      const text = options[option]
      return text === undefined ? undefined : text.toLowerCase() === unlimited ? null : parse(`--${option}`, text)
    }
    const limits = {
      forMs: limit('for', parseValidity),
      pinsMax: limit('max-pins', parseCount),
      bytesMax: limit('max-bytes', parseSize),
      copiesMax: limit('max-copies', parseCount)
    }
    if (may === undefined && !endsGrace && Object.values(limits).every(value => value === undefined))
      throw invalid('nothing to change: give --for, --may, --max-pins, --max-bytes or --max-copies')
    const token = await client.changeToken(name, { may, endsGrace, ...limits })
    if (options.json) return printJson(changedTokenJson.write(token))
    printLines(describeToken(token))
    const isOver = (used: number | null, max: number | null) => used !== null && max !== null && used > max
    if (isOver(token.pins, token.pinsMax) || isOver(token.bytes, token.bytesMax))
      noteLine('The token is over its limit: its pins stay, and new ones are refused.')
    noteUnconfirmed(token, 'may apply the previous settings')
  }
})

const rotateCommand = peerCommand({
  command: 'rotate <name>',
  describe: 'Give a token a new secret and print it; the previous one is revoked on all peers',
  builder: parser =>
    parser.positional('name', nameArgument).option('grace', {
      type: 'string',
      describe: 'Keep the previous secret valid for this long, such as 1h or 7d [default: revoke it now]'
    }),
  async handler({ name, grace, ...options }, client) {
    requireTokenName(name)
    const graceMs = grace === undefined ? undefined : parseValidity('--grace', grace)
    const token = await client.rotateToken(name, { graceMs })
    await deliverSecret(name, options.json ? JSON.stringify(rotatedTokenJson.write(token)) : token.token.reveal())
    if (options.json) return
    if (!token.graceUntil) noteLine('The previous secret has ended.')
    else noteLine(`The previous secret is valid until ${formatUtc(token.graceUntil)}, or until "flotilla token edit ${name} --end-grace".`)
    if (token.isExpired) noteLine(`The token has expired: "flotilla token edit ${name} --for 90d" makes it valid again.`)
    noteUnconfirmed(token, 'may accept only the previous secret')
  }
})

const removeCommand = peerCommand({
  command: ['rm <name>', 'remove <name>'],
  describe: 'Revoke a token on all peers at once; by default its pins stay',
  builder: parser =>
    parser
      .positional('name', nameArgument)
      .option('with-pins', {
        type: 'boolean',
        default: false,
        describe: 'Also remove its pins and names. If it is interrupted, run it again'
      })
      .option('yes', { ...yesOption, describe: 'Do not ask for confirmation of --with-pins' }),
  async handler({ name, 'with-pins': withPins, yes, ...options }, client) {
    if (withPins) return await removeWithPins(client, name, { ...options, yes })
    const removed = await client.removeToken(name)
    if (options.json) printJson(removedTokenJson.write(removed))
    else noteUnconfirmed(removed, 'may accept the token')
  }
})

export const tokenCommand = group('token', [addCommand, listCommand, showCommand, editCommand, rotateCommand, removeCommand])

async function removeWithPins(
  client: FlotillaClient,
  name: string,
  { yes, json }: { readonly yes: boolean } & CommonOptions
): Promise<void> {
  requireTokenName(name)
  // The names are read first, because a removed name no longer shows its domains.
  const names = await namesOfCustomer(client, name)
  if (!yes && canAsk()) {
    const { warnings = [] } = await client.token(name)
    for await (const { pins, prefix } of client.removeCustomer(name, { isTrial: true })) {
      for (const warning of warnings) noteLine(`Warning: ${warning}`)
      for (const one of names) noteLine(`${withDomains(one)} goes offline.`)
      await confirm(`Revoke the token ${name}, and remove its pins (${pins} under ${prefix})?`)
    }
  } else if (!yes && names.length > 0) throw invalid(`this takes ${counted(names.length, 'name')} offline: add --yes to do it`)
  using progress = new Progress()
  let last: CustomerRemoval | undefined
  try {
    for await (last of client.removeCustomer(name)) progress.show(`${last.removed} of ${counted(last.pins, 'pin')} removed`)
  } catch (error) {
    if (last) noteLine(`The token has ended, and ${last.removed} of its pins are removed. The same command continues. ${undoOf(last)}`)
    throw error
  }
  if (last === undefined) return
  if (json) return printJson(customerRemovalJson.write(last))
  printLine(`The token ${name} was removed with ${counted(last.removed, 'pin')}.`)
  if (last.leftOut > 0) noteLine(`Requests of tokens with longer prefixes stay, for ${counted(last.leftOut, 'pin')}.`)
  for (const one of names) printLine(`${withDomains(one)} is offline.`)
  noteLine(undoOf(last))
  for (const line of undoLines(await removedNames(client, last, names))) noteLine(line)
  const filter = { namePrefix: last.prefix, since: last.since, until: last.until, limit: 1 }
  // The removal has succeeded, whatever becomes of this lookup.
  const [latest] = await Array.fromAsync(client.trash(filter)).catch(() => [])
  if (latest !== undefined) noteLine(fateOfContent(latest))
  noteUnconfirmed(last, 'may accept the token')
}

/** The names under the prefix of a token, except those of tokens with longer prefixes. */
async function namesOfCustomer(client: FlotillaClient, token: string): Promise<readonly Name[]> {
  const tokens = await client.tokens()
  const own = tokens.find(({ name }) => name === token)?.prefix
  if (!own) return []
  const isInner = (label: string) => tokens.some(({ prefix }) => prefix.length > own.length && label.startsWith(prefix))
  return (await Array.fromAsync(client.names())).filter(({ label }) => label.startsWith(own) && !isInner(label))
}

/** Includes the names that an interrupted run has removed. @param before the customer's names when this run began */
async function removedNames(client: FlotillaClient, { prefix, since }: CustomerRemoval, before: readonly Name[]): Promise<readonly Name[]> {
  const names = new Map(before.map(name => [name.label, name]))
  for (const name of await restorableNames(client))
    if (names.has(name.label) || (name.label.startsWith(prefix) && (name.removedAt ?? 0) >= since)) names.set(name.label, name)
  return [...names.values()]
}

/** Without an end, the command would also restore what tokens with longer prefixes remove later. */
function undoOf({ prefix, since, until }: CustomerRemoval): string {
  // With milliseconds always, because a whole second as --until includes all of that second.
  const end = until === undefined ? '' : ` --until ${new Date(until).toISOString()}`
  return `To bring the pins back: flotilla trash restore --name-prefix ${shellWord(prefix)} --since ${formatTime(since)}${end}`
}

function showCaller(caller: CallerRights, { json }: CommonOptions): void {
  if (json) printJson(callerJson.write(caller))
  else if (caller.expireAt !== undefined) printLines(describeToken(caller))
  else throw invalid('you use no token: give a name from "flotilla token ls"')
}

function describeToken(token: CallerRights & Partial<ListedToken>): readonly string[] {
  const { name, prefix, expireAt, isExpired, isRemoving, graceUntil, unsizedPins, createdAt, createdBy, lastUsedAt } = token
  const { pins = null, pinsMax = null, bytes = null, bytesMax = null, copiesMax = null } = token
  const usage = [
    ['Pins', `${pins} of ${pinsMax ?? unlimited}`],
    [
      'Bytes',
      `${sizeOrDash(bytes)} of ${bytesMax === null ? unlimited : sizeOrDash(bytesMax)}${unsizedPins ? `, and ${counted(unsizedPins, 'pin')} of unknown size` : ''}`
    ],
    ['Copies', copiesMax === null ? unlimited : `at most ${copiesMax} of each new pin`]
  ]
  const validity = !expireAt ? 'until it is removed' : `${isExpired ? 'no, expired on' : 'until'} ${formatUtc(expireAt)}`
  return section(name, [
    ['May', token.may],
    ['Prefix', prefix || 'none: all pins'],
    ...(prefix === '' ? [] : usage),
    ['Valid', isRemoving ? 'no, it is being removed' : validity],
    ...(graceUntil ? [['Previous secret', `valid until ${formatUtc(graceUntil)}`]] : []),
    ...(createdAt === undefined ? [] : [['Added', `${formatUtc(createdAt)}${createdBy ? ` by ${createdBy}` : ''}`]]),
    ...(lastUsedAt ? [['Last used', ago(lastUsedAt)]] : [])
  ])
}

function rowOf(token: ListedToken): readonly string[] {
  const { name, may, prefix, pins, pinsMax, bytes, bytesMax, copiesMax, createdAt, createdBy, expireAt, lastUsedAt } = token
  return [
    name,
    may,
    prefix || '-',
    pins === null ? '-' : pinsMax === null ? String(pins) : `${pins} of ${pinsMax}`,
    `${sizeOrDash(bytes)}${token.unsizedPins ? '+' : ''}${bytesMax === null ? '' : ` of ${sizeOrDash(bytesMax)}`}`,
    dayOf(createdAt),
    createdBy || '-',
    token.isRemoving ? 'removing' : token.isExpired ? 'expired' : expireAt === null ? '-' : dayOf(expireAt),
    lastUsedAt === null ? '-' : ago(lastUsedAt),
    copiesMax ? `max ${copiesMax}` : '-'
  ]
}

function dayOf(ms: number): string {
  return formatUtc(ms).slice(0, 10)
}

/** Tokens that overlap have the same sentence, which is printed once. */
function noteRemarks(tokens: readonly ListedToken[]): void {
  const lines = tokens.flatMap(({ name, isRemoving, warnings = [], notes = [] }) => [
    ...(isRemoving
      ? [`The pins of ${name} are being removed. If that was interrupted, "flotilla token rm ${name} --with-pins" continues.`]
      : []),
    ...warnings.map(warning => `Warning: ${warning}`),
    ...notes
  ])
  for (const line of new Set(lines)) noteLine(line)
}

function noteUnconfirmed({ unconfirmed }: RemovedToken, consequence: string): void {
  if (unconfirmed.length > 0)
    noteLine(`${unconfirmed.join(', ')} did not confirm it, and ${consequence} until the others are reached again.`)
}

function parseCount(option: string, text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw invalid(`${option} takes a number in digits alone, such as 1000, or "${unlimited}", not "${text}"`)
  return Number(text)
}

function deliverSecret(name: string, line: string): Promise<void> {
  return deliver(`${line}\n`, `the new secret of the token is lost: "flotilla token rotate ${shellWord(name)}" makes another`)
}

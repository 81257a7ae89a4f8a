/** `flotilla publish`: publishes pins, so that anybody can hold copies. */

import { linkIn, type Publication, publicationJson, publisherAddress, requirePublicationName } from '../../src/api/followers.ts'
import { invalid } from '../../src/errors.ts'
import { counted } from '../../src/text/counted.ts'
import { withPositional } from '../arguments.ts'
import { parseMetadata } from '../option-values.ts'
import { ago, noteLine, printJson, printLine, printLines, section, sizeOrDash } from '../output.ts'
import { peerCommand } from '../peer-command.ts'

const listCommand = peerCommand({
  command: ['ls', 'list'],
  describe: 'List the published pinsets, with their links and what followers hold',
  async handler(options, client) {
    const publications = await client.publications()
    if (publications.length === 0 && !options.json) noteLine('There are no published pinsets: "flotilla publish NAME" creates one.')
    for (const publication of publications) {
      if (options.json) printJson(publicationJson.write(publication))
      else printLines(described(publication))
    }
  }
})

function described(publication: Publication): readonly string[] {
  const { name, prefix, metadata, hasNames, pins, bytes, waiting, publishedAt, error, progress, link, copies } = publication
  const chosen = [
    ...(prefix === '' ? [] : [`names that begin with ${prefix}`]),
    ...Object.entries(metadata).map(([key, value]) => `${key}=${value}`),
    ...(prefix === '' && publication.withCustomers ? ['also those of customers'] : [])
  ]
  const rows = [
    [
      'pins',
      `${pins}, ${sizeOrDash(bytes)}${waiting > 0 ? `; ${waiting} wait for their sizes` : ''}${chosen.length > 0 ? ` (${chosen.join(', ')})` : ''}`
    ],
    ['list', publishedAt === null ? 'is being made' : `signed ${ago(publishedAt)}${hasNames ? ', with names' : ''}`],
    ...(progress ? [['next list', `${progress.done} of ${progress.pins} pins are done`]] : []),
    ['followers', followersOf(publication)],
    ...(copies.proven > 0 ? [['copies', copies.alone > 0 ? aloneOf(publication) : `each pin has at least ${copies.least}`]] : []),
    ...(copies.aloneNamed.length > 0 && copies.proven > 0 ? [['alone', copies.aloneNamed.join(' ')]] : []),
    ...(error === '' ? [] : [['problem', error]]),
    ['link', link]
  ]
  return section(name, rows)
}

/** How many pins no follower holds. */
export function aloneOf({ pins, copies: { alone } }: Pick<Publication, 'pins' | 'copies'>): string {
  return `${alone} of ${counted(pins, 'pin')} nobody else has`
}

/** A summary of the followers, with the age of their last report. */
export function followersOf({ copies }: Pick<Publication, 'copies'>): string {
  const { followers, proven, silent, failed, space, reportedAt, isSettling = false } = copies
  const more = isSettling ? '. This peer has just started: more may report within 80 seconds' : ''
  if (reportedAt === null) return `none has reported${more}`
  const doubts = failed > 0 ? `, ${failed} failed it` : ''
  const gone = silent > 0 ? `, ${silent} silent for an hour or more, whose copies do not count now` : ''
  return `${followers} with ${sizeOrDash(space)}; ${proven} passed the block check${doubts}${gone}; the last reported ${ago(reportedAt)}${more}`
}

const removeCommand = peerCommand({
  command: 'rm <name>',
  describe: 'Stop publishing a pinset; its link stops working, and all pins stay, at followers too',
  builder: parser => parser.positional('name', { type: 'string', demandOption: true, describe: 'Name of the published pinset' }),
  async handler({ name }, client) {
    await client.unpublish(name)
  }
})

export const publishCommand = peerCommand({
  builder: parser =>
    withPositional(parser)
      .positional('name', { type: 'string', describe: 'Name of the pinset, which followers see' })
      .option('prefix', { type: 'string', describe: 'Publish only pins whose names begin with this [default: all but those of customers]' })
      .option('meta', {
        type: 'string',
        array: true,
        nargs: 1,
        default: [],
        describe: 'Publish only pins with this metadata, as key=value'
      })
      .option('customers', { type: 'boolean', describe: 'Without --prefix, publish the pins of customers too' })
      .option('names', { type: 'boolean', describe: 'Publish the names of the pins too; old lists stay readable forever' })
      .option('address', {
        type: 'string',
        array: true,
        nargs: 1,
        default: [],
        describe: 'Where followers reach port 9098 of a peer, such as https://archive.example [default: the addresses of the peers]'
      })
      .command(listCommand)
      .command(removeCommand)
      .example('$0 publish books --prefix books/', 'prints the command for followers')
      .example('$0 publish ls', 'what followers hold')
      .epilogue(
        'Followers fetch the list from the gateway port (api.gateway in service.json). If you publish a name again, the link stays, and so do the options that you leave out; but either of --prefix and --meta replaces both. --prefix "" removes the prefix, and --no-names and --no-customers turn those off.'
      ),
  async handler({ name, prefix, meta, customers, names, address, ...options }, client) {
    if (name === undefined) throw invalid('which name? flotilla publish NAME, or "flotilla publish ls" for what is published')
    requirePublicationName(name)
    const metadata = parseMetadata(meta)
    const addresses = address.map(publisherAddress)
    const before = (await client.publications()).find(publication => publication.name === name)
    // The API replaces all options. Without the earlier prefix it would publish all pins, and a list cannot be taken back.
    const chosen = prefix === undefined && meta.length === 0 ? before : { prefix, metadata }
    const made = await client.publish(name, {
      prefix: chosen?.prefix,
      metadata: chosen?.metadata,
      withCustomers: customers ?? (before?.withCustomers === false && chosen === before ? false : undefined),
      hasNames: names ?? before?.hasNames,
      ...(addresses.length > 0 && { addresses })
    })
    if (options.json) return printJson(publicationJson.write(made))
    printLine(`flotilla follow ${made.link} --space 200GB`)
    const isLocal = linkIn(made.link)?.addresses.every(url => /^(localhost|127\.[\d.]+|\[::1\])$/.test(new URL(url).hostname))
    noteLine('Followers run this command, with the space that they want to give. "flotilla publish ls" shows what followers hold.')
    if (isLocal)
      noteLine(
        'Only this machine reaches the address in it: open port 9098 to others (api.gateway.http_listen_multiaddress), or name a server in front of it by --address.'
      )
  }
})

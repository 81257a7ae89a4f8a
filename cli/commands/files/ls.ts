/** `flotilla ls`: lists the pins, the versions of a name, or the files in a pin. */
import { queryOf } from '../../../src/api/json/options.ts'
import { type FlotillaClient, openCalls } from '../../../src/client/node-client.ts'
import { invalid, refused } from '../../../src/errors.ts'
import { listedFileJson } from '../../../src/files/listed-file.ts'
import { type CommonOptions, clientSettings } from '../../connection.ts'
import { formatUtc, noteLine, printEach, shellWord, sizeOrDash, visible } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedContent, nameFormats } from '../../pin-names.ts'
import { type Listing, listedPins, listingOf, sizedPinJson, withListOptions } from '../pin/listing.ts'
import type { SizedPin } from '../pin/sizes.ts'
import { printFiles } from './file-output.ts'

interface Format extends CommonOptions {
  readonly long: boolean
}

export const lsCommand = peerCommand({
  builder: parser =>
    withListOptions(
      parser
        .positional('pin', { type: 'string', describe: `A name or a CID, and optionally a path in it. ${nameFormats}` })
        .option('versions', { type: 'boolean', default: false, describe: 'List the pins with that name, and their numbers' })
        .option('recursive', { type: 'boolean', alias: 'r', default: false, describe: 'Also list the files in subfolders' })
        .option('long', { type: 'boolean', default: false, describe: 'Also show the CIDs' })
    )
      .example('$0 ls', 'all pins with their dates and sizes, the newest first')
      .example('$0 ls letters/1921', 'a folder in the newest version of letters')
      .example('$0 ls --versions letters', 'letters@1, letters@2 and so on')
      .example('$0 ls letters@1', 'the files of the oldest version')
      .example('$0 ls --meta shelf=12 --since 30d', 'recent pins with this metadata'),
  async handler({ pin, versions, recursive, ...options }, client) {
    const listing = listingOf(options)
    if (pin === undefined && (versions || recursive)) throw invalid(`--${versions ? 'versions' : 'recursive'} needs the name of a pin`)
    if (pin === undefined) {
      const order = listing.order ?? (listing.namePrefix === undefined ? 'newest' : undefined)
      if ((await printPins(client, { ...listing, order }, options)) === 0 && !options.json) noteLine('No pins were found.')
      return
    }
    if (Object.values(listing).some(value => value !== undefined)) throw invalid('give either a pin or options that select pins, not both')
    if (versions && recursive) throw invalid('give either --versions or --recursive, not both')
    if (versions) return printVersions(client, pin, options)
    const { root, segments, name, hasOlder } = await namedContent(client, pin)
    await using calls = openCalls(clientSettings(options))
    const query = queryOf({ path: segments.join('/') || undefined, recursive })
    const files = calls.lines(`/files/${root}`, { query }, listedFileJson)
    if (name && hasOlder && !options.json) noteLine(`This is the newest version: "flotilla ls --versions ${shellWord(name)}" lists all.`)
    await printFiles(files, { ...options, rootName: segments.length === 0 && name ? { root, name } : undefined })
  }
})

async function printVersions(client: FlotillaClient, text: string, format: Format): Promise<void> {
  const { name, segments } = await namedContent(client, text)
  if (name === undefined || segments.length > 0) throw refused(`"${text}" is not the name of a pin: only those have versions`)
  await printPins(client, { name, order: 'oldest' }, format, (_, number) => `${name}@${number}`)
}

/** Pins that an earlier release has imported from a list have no date. */
const dateWidth = '2027-01-09 15:53:14 UTC'.length

/** @returns their number */
async function printPins(
  client: FlotillaClient,
  listing: Listing,
  { json, long }: Format,
  labelOf: (pin: SizedPin, number: number) => string = ({ name }) => name
): Promise<number> {
  let count = 0
  await printEach(listedPins(client, listing, { hasSizes: true }), pin => {
    const label = labelOf(pin, ++count)
    if (json) return JSON.stringify(sizedPinJson(pin))
    const cells = [
      formatUtc(pin.timestamp).padEnd(dateWidth),
      sizeOrDash(pin.size ?? null).padStart(8),
      (long || label === '') && pin.cid,
      label
    ]
    return visible(cells.filter(Boolean).join('  '))
  })
  return count
}

/** `flotilla name`: lists, rolls back, changes, removes and tracks names. */

import { requireTokenName } from '../../../src/api/customers.ts'
import {
  currentVersion,
  defaultTrackedBytes,
  type Name,
  nameJson,
  nameVersionJson,
  noSuchName,
  parseDomain
} from '../../../src/api/names.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid, refused, tryParse } from '../../../src/errors.ts'
import { isPath } from '../../../src/text/codec.ts'
import { counted } from '../../../src/text/counted.ts'
import { parsePath } from '../../../src/text/ipfs-path.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import type { IpfsPath } from '../../../src/types.ts'
import { group } from '../../command.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import { parseDurationOption, parseSize } from '../../option-values.ts'
import { ago, formatUtc, noteLine, printJson, printLine, printLines, roughly, shellWord, sizeOrDash, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { setCommand } from './deploy.ts'
import { exportCommand, importCommand } from './keys.ts'
import { restoreCommand, undoLines, withDomains } from './restore.ts'
import { domainsOf, labelOf, nameArgument, settingsOf, withNameFlags } from './settings.ts'
import { newDomains, printSummary } from './summary.ts'

const listCommand = peerCommand({
  command: ['ls', 'list'],
  describe: 'List the names, with their current versions',
  builder: parser =>
    parser
      .option('owner', { type: 'string', nargs: 1, describe: 'Only names under the prefix of this token; for administrators' })
      .option('removed', { type: 'boolean', default: false, describe: 'Also list removed names, whose keys are kept' })
      .option('long', { type: 'boolean', default: false, describe: 'Also show the CID, and the IPNS name or tracked source' }),
  async handler({ owner, long, ...options }, client) {
    if (owner !== undefined) requireTokenName(owner)
    const prefix = owner === undefined ? '' : (await client.token(owner)).prefix
    if (owner !== undefined && prefix === '') throw refused(`the token ${owner} has no prefix, so it owns no names: leave out --owner`)
    const names = (await Array.fromAsync(client.names({ withRemoved: options.removed }))).filter(({ label }) => label.startsWith(prefix))
    if (options.json) for (const name of names) printJson(nameJson.write(name))
    else if (names.length === 0) noteLine(owner ? `${owner} has no names.` : 'There are no names: "flotilla deploy" creates one.')
    else printLines(tableOf(['NAME', 'VERSION', 'ADDED', 'DOMAINS', ...(long ? ['CID', 'IPNS'] : [])], names.map(rowOf)))
  }
})

const nameOrDomainArgument = { ...nameArgument, describe: 'Label of the name, or one of its domains' } as const

const showCommand = peerCommand({
  command: 'show <name>',
  describe: 'Show a name with its addresses, settings and DNS records',
  builder: parser => parser.positional('name', nameOrDomainArgument),
  async handler(options, client) {
    const name = await byLabelOrDomain(client, options.name)
    await printSummary(client, { name, title: stateOf(name), domains: name.domains, rows: settingRows(name) }, options)
  }
})

const historyCommand = peerCommand({
  command: 'history <name>',
  describe: 'List the versions that a name keeps, the newest first',
  builder: parser => parser.positional('name', nameOrDomainArgument),
  async handler(options, client) {
    const { label, versions, current } = await byLabelOrDomain(client, options.name)
    const rows = versions.map(({ number, state, createdAt, createdBy, cid, path, message }) => {
      const shown = state === 'pinned' ? (number === current ? 'current' : 'kept') : number === current ? `current, ${state}` : state
      return [number, shown, formatUtc(createdAt), createdBy || '-', `${cid}${path}`, message]
    })
    if (options.json) for (const version of versions) printJson({ ...nameVersionJson.write(version), current: version.number === current })
    else if (versions.length === 0) noteLine(`${label} has no version yet.`)
    else printLines(tableOf(['VERSION', 'STATE', 'ADDED', 'BY', 'CID', 'MESSAGE'], rows))
  }
})

const rollbackCommand = peerCommand({
  command: 'rollback <name> [number]',
  describe: 'Serve another of the kept versions; later ones stay',
  builder: parser =>
    parser
      .positional('name', nameArgument)
      .positional('number', { type: 'string', describe: 'The version, from "name history" [default: the next lower number]' }),
  async handler({ name: given, number, ...options }, client) {
    if (number !== undefined && !/^v?\d{1,15}$/.test(number))
      throw invalid(`"${number}" is not the number of a version: "flotilla name history" lists them`)
    const name = await client.rollBackName(labelOf(given), { to: number === undefined ? undefined : Number(number.replace('v', '')) })
    await printSummary(client, { name, title: stateOf(name), domains: [] }, options)
  }
})

const editCommand = peerCommand({
  command: 'edit <name>',
  describe: 'Add or remove domains, and change the settings of a name',
  builder: parser =>
    withNameFlags(parser.positional('name', nameArgument))
      .option('remove-domain', { type: 'string', array: true, nargs: 1, describe: 'Stop serving it under this domain; can be repeated' })
      .option('ttl', { type: 'string', describe: 'How long other IPFS nodes may cache the name, such as 5m' })
      .example('$0 name edit books --domain www.books.example --keep 10', 'one more domain, and a longer history')
      .epilogue('Only an administrator changes domains. With a lower --keep, the oldest versions go into the trash at once.'),
  async handler(options, client) {
    const { ttl, removeDomain } = options
    const edit = {
      ...settingsOf(options),
      withoutDomains: domainsOf(removeDomain),
      ttlMs: ttl === undefined ? ttl : parseDurationOption(ttl)
    }
    if (Object.values(edit).every(value => value === undefined)) throw invalid('nothing to change: see flotilla name edit --help')
    const before = await existing(client, options.name)
    const name = await client.changeName(before.label, edit)
    await printSummary(client, { name, title: stateOf(name), domains: newDomains(name, before), rows: settingRows(name) }, options)
    const dropped = before.versions.filter(({ number }) => !name.versions.some(kept => kept.number === number))
    for (const { number, cid } of dropped) noteLine(`Version ${number} is no longer kept: ${cid}`)
  }
})

const removeCommand = peerCommand({
  command: ['rm <name>', 'remove <name>'],
  describe: 'Stop serving a name, and move its versions into the trash',
  builder: parser =>
    parser
      .positional('name', nameArgument)
      .option('delete-key', {
        type: 'boolean',
        default: false,
        describe: 'Also delete the key permanently; works on a name that was removed earlier'
      })
      .option('yes', yesOption)
      .epilogue('Unless the key is deleted, "name restore" undoes this, and a later deploy under the same label has the same IPNS name.'),
  async handler({ name: given, deleteKey: forgetsKey, yes, ...options }, client) {
    const label = labelOf(given)
    if (!yes && !canAsk()) throw invalid(`this takes ${label} offline: add --yes to do it`)
    if (!yes) await confirm(removalQuestion(forgetsKey ? await client.name(label) : await existing(client, label), { label, forgetsKey }))
    const name = await client.removeName(label, { forgetsKey })
    if (options.json) return printJson({ ...nameJson.write(name), key_kept: name.id !== null && !forgetsKey })
    printLine(`${name.label} is removed${name.versions.length > 0 ? ', and its versions are in the trash' : ''}.`)
    if (!forgetsKey) printLines(undoLines([name]))
    if (name.id === null) return
    if (forgetsKey) printLine(`The key of /ipns/${name.id} is deleted.`)
    else printLine(`Its key is kept: a deploy with --name ${shellWord(name.label)} has the same IPNS name again. --delete-key deletes it.`)
    if (name.validUntil !== null) printLine(`Other IPFS nodes may resolve its last record until ${formatUtc(name.validUntil)}.`)
  }
})

const trackCommand = peerCommand({
  command: 'track <source>',
  describe: 'Pin each new version of an external IPNS name or DNSLink',
  builder: parser =>
    withNameFlags(
      parser
        .positional('source', { type: 'string', demandOption: true, describe: '/ipns/KEY, or a domain with a DNSLink' })
        .option('name', {
          type: 'string',
          alias: 'label',
          describe: 'Label under which it is kept [default: the domain, or the end of the key]'
        })
        .option('max-bytes', { type: 'string', describe: `Larger versions are not pinned (initially ${sizeOrDash(defaultTrackedBytes)})` })
    )
      .example('$0 name track docs.ipfs.tech --max-bytes 2GB', 'a mirror of that site')
      .epilogue('The old version stays until the new one has its copies. "name rm" stops tracking.'),
  async handler(options, client) {
    const source = sourceOf(options.source)
    const { root } = parsePath(source)
    const label = labelOf(options.name ?? (root.includes('.') ? root.toLowerCase() : `ipns-${root.slice(-8)}`))
    const bytesMax = options.maxBytes === undefined ? undefined : parseSize('--max-bytes', options.maxBytes)
    const settings = { ...settingsOf(options), bytesMax }
    const before = await client.name(label)
    const name = await client.trackName(label, source, settings)
    await printSummary(client, { name, title: stateOf(name), domains: newDomains(name, before) }, options)
    if (!options.json)
      noteLine(`"flotilla name history ${shellWord(name.label)}" lists what is pinned, and "flotilla health" says what fails.`)
  }
})

export const nameCommand = group('name', [
  ...[setCommand, listCommand, showCommand, historyCommand, rollbackCommand, editCommand, removeCommand, restoreCommand],
  ...[importCommand, exportCommand, trackCommand]
])

/** @throws ClusterError `refused` if there is no such name */
async function existing(client: FlotillaClient, given: string): Promise<Name> {
  const name = await client.name(labelOf(given))
  if (name === null) throw noSuchName(given)
  return name
}

/** A label wins over a domain with the same text. @throws ClusterError `refused` if there is neither */
async function byLabelOrDomain(client: FlotillaClient, given: string): Promise<Name> {
  const text = labelOf(given)
  const labelled = await client.name(text)
  if (labelled !== null) return labelled
  const domain = tryParse(() => parseDomain(URL.parse(text)?.hostname ?? text))
  if (domain) for await (const name of client.names()) if (name.domains.includes(domain)) return name
  throw noSuchName(given)
}

function stateOf(name: Name): string {
  const version = currentVersion(name)
  if (version === undefined) return name.versions.length > 0 ? 'no current version' : 'no version yet'
  return `version ${version.number} ${{ pinned: 'is live', denied: 'was taken down', unpinned: 'is no longer pinned' }[version.state]}`
}

function rowOf(name: Name): readonly string[] {
  const { label, id, tracking, domains, removedAt } = name
  const version = currentVersion(name)
  const state = version?.state === 'pinned' ? '' : ` (${version?.state})`
  return [
    label,
    removedAt !== null ? 'removed' : version ? `${version.number}${state}` : '-',
    version ? ago(version.createdAt) : '-',
    domains.join(' ') || '-',
    version ? `${version.cid}${version.path}` : '-',
    id ?? `tracks ${tracking?.source}`
  ]
}

function settingRows({
  keep,
  versions,
  sequence,
  validUntil,
  ttlMs,
  replicationMin,
  replicationMax
}: Name): readonly (readonly [string, string])[] {
  const copiesOf = (copies: number) => (copies === 0 ? 'the default' : copies === -1 ? 'every peer' : `${copies}`)
  const rows: (readonly [string, string])[] = [['keeps', `${counted(keep, 'version')}, and has ${versions.length}`]]
  if (replicationMin || replicationMax) rows.push(['copies', `minimum ${copiesOf(replicationMin)}, maximum ${copiesOf(replicationMax)}`])
  if (sequence !== null) rows.push(['record', `sequence number ${sequence}${validUntil ? `, valid until ${formatUtc(validUntil)}` : ''}`])
  if (ttlMs !== null) rows.push(['TTL', roughly(ttlMs)])
  return rows
}

/** @param name `null` if it was removed before */
function removalQuestion(name: Name | null, { label, forgetsKey }: { readonly label: string; readonly forgetsKey: boolean }): string {
  const lost = 'Its key is deleted permanently: unless you have exported it, nobody can change this IPNS name again.'
  if (name === null) return `${label} is not served. ${lost} Delete it?`
  const key = name.id === null ? '' : forgetsKey ? ` ${lost}` : ' Its key is kept.'
  return `${withDomains(name)} goes offline, and the trash gets its ${counted(name.versions.length, 'version')}.${key} Remove it?`
}

/** @throws ClusterError `invalid` */
function sourceOf(text: string): IpfsPath {
  const bare = text.trim()
  const isGateway = /\/ip[fn]s\/|\.ip[fn]s\.[^/]*\.|\.ip[fn]s\.localhost/.test(bare) && bare.includes('://')
  const isPrefixed = /^\/|^ip[fn]s:|^(baf|Qm)\w{40,}(\/|$)/i.test(bare) || isGateway
  const source = typedTarget(isPrefixed ? bare : `/ipns/${bare.replace(/^https?:\/\//i, '')}`)
  if (isPath(source) && parsePath(source).namespace === 'ipns') return source
  throw invalid('a CID never changes, so pin it instead: expected /ipns/KEY, or a domain with a DNSLink')
}

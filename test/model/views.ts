/** What a party can see: how each view is read from the cluster, and what the reference model says it shows. */

import { decodeRoot, decodeShard } from '../../cluster/features/followers/format/list-format.ts'
import { readRecord } from '../../cluster/features/ipns/ipns-record.ts'
import type { TokenAllowance } from '../../src/api/customers.ts'
import { ignoreNotPinned } from '../../src/errors.ts'
import type { Pin } from '../../src/types.ts'
import { hourMs, peerNumbers } from './cluster.ts'
import { cidOf, fileOf } from './node.ts'
import {
  broken,
  customers,
  domains,
  type File,
  files,
  mostCopies,
  operator,
  type Party,
  prefixOf,
  type Reference,
  type Request,
  sizes
} from './reference.ts'
import { describe, metaText, type World } from './world.ts'

export interface View {
  /** Default: every party has it. */
  readonly of?: readonly Party[]
  /** The cluster updates it in the background. */
  readonly isEventual?: true
  /** Waiting for it takes long, so it is compared only after every eighth step, and at the end. */
  readonly isSlow?: true
  read(world: World, who: Party): Promise<readonly string[]>
  expected(model: Reference, who: Party, world: World): readonly string[]
}

interface ServicePage {
  readonly results: readonly { readonly pin: { readonly cid: string; readonly name?: string; readonly meta?: Record<string, string> } }[]
}

export const views: Readonly<Record<string, View>> = {
  'the pins at 9094': {
    read: async (world, who) => (await world.list(who, client => client.allocations())).map(pinLine).sort(),
    expected: pinLines
  },
  'the requests of each file': {
    async read(world, who) {
      // A customer asks for all files that anybody has.
      const pinned = files.filter(file => world.model.seenBy(operator, file).length > 0)
      const lists = pinned.map(file => world.rest(who, client => client.requests(cidOf(file))).catch(ignoreNotPinned))
      return (await Promise.all(lists)).flatMap(requests => requests?.map(one => `${world.observed(one)} by ${one.createdBy}`) ?? [])
    },
    expected: (model, who) =>
      files.flatMap(file => model.seenBy(who, file)).map(one => `${describe(one)} by ${who === operator || who === one.by ? one.by : ''}`)
  },
  'pin/ls at 9095': {
    async read(world, who) {
      const { Keys = {} } = await world.proxy<{ Keys?: Record<string, { Name?: string }> }>(who, 'pin/ls?type=recursive&names=true')
      return Object.entries(Keys)
        .map(([cid, { Name = '' }]) => `${fileOf(cid)} "${Name}"`)
        .sort()
    },
    expected: (model, who) => files.flatMap(file => model.primary(who, file) ?? []).map(({ file, name }) => `${file} "${name}"`)
  },
  'the requests at 9097': {
    async read(world, who) {
      const { results } = await world.pinning<ServicePage>(who, 'GET', '/pins?limit=1000')
      return results.map(({ pin: { cid, name = '', meta } }) => `${fileOf(cid)} "${name}" ${metaText(meta)}`).sort()
    },
    expected: (model, who) =>
      model
        .seenBy(who)
        .map(({ file, name, meta }) => `${file} "${name}" ${metaText(meta)}`)
        .sort()
  },
  'the trash': {
    read: async (world, who) => (await world.list(who, client => client.trash())).map(row => world.observedRow(row)).sort(),
    expected: (model, who, world) =>
      model.trash
        .filter(({ request }) => who === operator || who === request.owner)
        .map(row => world.describeRow(who, row))
        .sort()
  },
  'the search for "red"': {
    read: async (world, who) => filesOf((await world.rest(who, client => client.findPins({ search: 'red' }))).pins),
    expected: (model, who) => filesWith(model, who, ({ name }) => name.includes('red'))
  },
  'the search for tier=gold': {
    read: async (world, who) => filesOf((await world.rest(who, client => client.findPins({ metadata: { tier: 'gold' } }))).pins),
    expected: (model, who) => filesWith(model, who, ({ meta }) => meta.tier === 'gold')
  },
  'the pins whose names begin with "ann/blue"': {
    of: [operator, 'ann'],
    read: async (world, who) => filesOf(await world.list(who, client => client.allocations({ namePrefix: 'ann/blue' }))),
    expected: (model, who) => filesWith(model, who, ({ name }) => name.startsWith('ann/blue'))
  },
  // The next step may depend on the bytes of a customer with a limit.
  'the limits and the usage': usage(({ bytesMax }) => bytesMax !== null),
  'the usage, with the bytes of every customer': { ...usage(() => true), isSlow: true },
  'the deny rules, and the Kubos that have their blocks': {
    of: [operator],
    isEventual: true,
    async read(world, who) {
      const having = (file: string) => world.cluster.nodes.filter(node => node.hasBlock(file as File)).length
      const rules = await world.list(who, client => client.denyRules())
      return rules.map(({ cid, createdBy, state }) => `${fileOf(cid)} by ${createdBy}: ${state}, in ${having(fileOf(cid))}`).sort()
    },
    expected: model => files.filter(file => model.denied.has(file)).map(file => `${file} by ${operator}: removed, in 0`)
  },
  'the age of the last complete backup, and the warnings about it': {
    of: [operator, 'ann'],
    isEventual: true,
    async read(world, who) {
      const { backup, problemDetails = [] } = await world.rest(who, client => client.overview())
      const warnings = problemDetails.map(({ code }) => code).filter(code => code.startsWith('backup'))
      return [...(backup ? [`${Math.round((backup.ageMs ?? Number.NaN) / hourMs)} hours`] : []), ...warnings]
    },
    expected({ hour, backups: { last, complete, isComplete } }, who) {
      const warnings = hour - last > 48 ? ['backups-stopped'] : isComplete ? [] : ['backup-incomplete']
      return who === operator ? [`${hour - complete} hours`, ...warnings] : []
    }
  },
  'the names': {
    async read(world, who) {
      return (await world.list(who, client => client.names())).map(({ label, keep, domains, current, versions }) => {
        const history = versions.map(({ number, cid, state, createdBy }) => `${number}:${fileOf(cid)} ${state} by ${createdBy}`)
        return `${label} [${domains}] keeps ${keep}, at ${current} of ${history}`
      })
    },
    expected: (model, who) =>
      model.sitesOf(who).map(({ label, keep, domains, current, versions }) => {
        const history = versions.map(version => {
          const { number, file, by } = version
          const state = model.denied.has(file) ? 'denied' : model.requestOf(version) ? 'pinned' : 'unpinned'
          return `${number}:${file} ${state} by ${who === operator || who === by ? by : ''}`
        })
        return `${label} [${domains}] keeps ${keep}, at ${current?.number} of ${history}`
      })
  },
  'what the domains serve at every peer, and whether health warns of a name': {
    of: [operator],
    async read({ cluster }) {
      const lines = peerNumbers.map(async number => {
        const peer = cluster.peer(number)
        const isWarning = (await peer.overview()).problemDetails?.some(({ code }) => code === 'name-without-content')
        return `${domains.map(domain => fileOf(peer.content.ownName(domain)?.current.root ?? '-'))} ${isWarning}`
      })
      return [...new Set(await Promise.all(lines))]
    },
    expected(model) {
      const sites = model.sitesOf(operator)
      const served = domains.map(domain => sites.find(site => site.domains.includes(domain))?.current?.file ?? '-')
      return [`${served} ${sites.some(({ current }) => current && !model.requestOf(current))}`]
    },
    isEventual: true
  },
  'the published list': {
    of: [operator],
    isSlow: true,
    isEventual: true,
    async read(world, who) {
      const { records, blocks } = world.cluster.published
      const [ipns] = (await world.rest(who, client => client.publications())).map(({ link }) => link.split('@')[0])
      const record = ipns && records.get(ipns)
      if (!record) return ipns ? ['no list yet'] : []
      const { bits, shards } = decodeRoot(blocks.get(readRecord(ipns, record).root) ?? Buffer.of())
      const listed = shards.flatMap(({ link }, index) => (link ? decodeShard(blocks.get(link) ?? Buffer.of(), { index, bits }) : []))
      const isSelected = (cid: string, name: string) => published(world.model).some(one => one.file === fileOf(cid) && one.name === name)
      return listed.map(({ cid, name }) => (isSelected(cid, name) ? fileOf(cid) : `${fileOf(cid)} with the name "${name}"`)).sort()
    },
    expected: model => filesWith(model, operator, one => published(model).includes(one))
  }
}

export function pinLine({ cid, name, replicationMin, replicationMax }: Pin): string {
  return `${fileOf(cid)} "${name}" copies ${replicationMin}..${replicationMax}`
}

export function pinLines(model: Reference, who: Party): readonly string[] {
  return files
    .flatMap(file => model.primary(who, file) ?? [])
    .map(({ file, name }) => `${file} "${name}" copies ${mostCopies(model.seenBy(who, file)).join('..')}`)
}

function usage(hasBytes: (limits: { readonly bytesMax?: number | null }) => boolean): View {
  const line = (token: Partial<TokenAllowance> & { readonly prefix: string }) => {
    const { prefix, pins, pinsMax, bytes, bytesMax, copiesMax } = token
    return `${prefix} ${pins} pins of ${pinsMax}, ${hasBytes(token) ? Math.floor((bytes ?? Number.NaN) / 1_000) : '?'} kB of ${bytesMax}, ${copiesMax} copies`
  }
  return {
    isEventual: true,
    async read(world, who) {
      const tokens =
        who === operator ? await world.rest(who, client => client.tokens()) : [await world.rest(who, client => client.caller())]
      return tokens.filter(({ prefix }) => prefix !== '').map(token => line({ ...token, bytes: withoutKeptVersions(world.model, token) }))
    },
    expected: (model, who) =>
      (who === operator ? customers : [who]).map(one => line({ prefix: prefixOf(one), ...model.usage(one), ...model.limits[one] }))
  }
}

/** A peer may still know from an earlier sequence that a removed file waits for the broken one. Its copy then counts for its former owner. */
function withoutKeptVersions(model: Reference, { prefix, bytes = null }: Partial<TokenAllowance> & { readonly prefix: string }) {
  const owner = customers.find(one => prefixOf(one) === prefix)
  if (owner === undefined || model.seenBy(owner, broken).length === 0) return bytes
  const waiting = files.filter(file => model.isAwaitingSuccessor(file) && model.seenBy(owner, file).length === 0)
  const own = model.usage(owner).bytes
  // The known size of the broken file is below the kB that are compared.
  const kBs = (size: number) => Math.floor(size / 1_000)
  const possible = waiting.reduce((sums, file) => sums.flatMap(sum => [sum, sum + sizes[file]]), [own])
  return possible.map(kBs).includes(kBs(bytes ?? Number.NaN)) ? own : bytes
}

function published({ published, requests }: Reference): readonly Request[] {
  if (published === null) return []
  const { prefix = '', metadata = {} } = published
  return requests.filter(
    ({ name, meta, owner }) =>
      (prefix === '' ? owner === operator : name.startsWith(prefix)) &&
      Object.entries(metadata).every(([key, value]) => meta[key] === value)
  )
}

function filesOf(pins: readonly Pin[]): readonly string[] {
  return [...new Set(pins.map(({ cid }) => fileOf(cid)))].sort()
}

function filesWith(model: Reference, who: Party, matches: (request: Request) => boolean): readonly string[] {
  return files.filter(file => model.seenBy(who, file).some(matches))
}

/** The operations of a sequence. Each draws its arguments, and says what it does to the cluster and what to the reference model. */
import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import type { SavedPage } from '../../src/api/backup.ts'
import type { Name } from '../../src/api/names.ts'
import { hasFilter, type RestoreOptions, type TrashFilter } from '../../src/api/trash.ts'
import type { Pin, WishedChange } from '../../src/types.ts'
import type { Random } from '../sim/random.ts'
import { peerNumbers } from './cluster.ts'
import { cidOf, contentOf, fileOf } from './node.ts'
import {
  broken,
  type Copies,
  customers,
  domains,
  type File,
  files,
  isVersion,
  type Limits,
  type Options,
  operator,
  type Party,
  prefixOf,
  type Reference,
  type Request,
  type Site,
  sees,
  type Trashed,
  trashHours
} from './reference.ts'
import { completeBackup, describe, outcomeOf, type World } from './world.ts'

export interface Step {
  /** Default: the party that was drawn. */
  readonly who?: Party
  readonly text: string
  /** Calls the cluster, and returns the outcome. */
  run(): Promise<unknown>
  /** Changes the model, and returns the outcome that {@link run} must have had. It is called afterwards. */
  apply(): unknown
  /** The cluster finishes it in the background. */
  readonly isEventual?: boolean
}

/** What the parties keep between the steps of a sequence. */
export class Memory {
  readonly backups: { readonly pins: readonly Pin[]; readonly requests: readonly Request[] }[] = []
  readonly states: { readonly pages: readonly SavedPage[]; readonly published: Reference['published'] }[] = []
  /** The last answer about each name. */
  readonly names = new Map<string, Name>()
  /** Batches with an idempotency key of which a change was made. */
  batches: Batch[] = []
}

interface Batch {
  readonly who: Party
  readonly key: string | undefined
  readonly changes: readonly { readonly file: File; readonly options: Options | null }[]
  /** Positions of the changes that were made. */
  readonly done: Set<number>
}

export interface Context {
  readonly world: World
  readonly model: Reference
  readonly memory: Memory
  readonly random: Random
  readonly who: Party
}

/** `undefined` if the operation is not possible now. */
export type Operation = (context: Context) => Step | undefined

/** With their weights. */
export const operations = {
  pin: [8, pin],
  pinForCustomer: [2, pinForCustomer],
  proxyPin: [4, proxyPin],
  servicePin: [5, servicePin],
  upload: [3, upload],
  restUpdate: [2, restUpdate],
  proxyUpdate: [3, proxyUpdate],
  serviceReplace: [4, serviceReplace],
  edit: [3, edit],
  unpin: [6, unpin],
  unpinAll: [2, unpinAll],
  unpinRequest: [3, unpinRequest],
  unpinOwner: [2, unpinOwner],
  batch: [4, batch],
  repeatBatch: [3, repeatBatch],
  wait: [3, wait],
  restore: [8, restore],
  emptyTrash: [1, emptyTrash],
  exportPins: [3, exportPins],
  importPins: [5, importPins],
  saveState: [1.5, saveState],
  restoreState: [2, restoreState],
  reportBackup: [1, reportBackup],
  deploy: [8, deploy],
  deployTwice: [2, deployTwice],
  rollBack: [4, rollBack],
  changeKeep: [1.5, changeKeep],
  removeName: [1, removeName],
  deny: [2, deny],
  liftRule: [3, liftRule],
  publish: [1.5, publish],
  changeLimits: [2, changeLimits],
  rotate: [0.5, rotate],
  removeCustomer: [1, removeCustomer],
  restart: [0.5, restart]
} as const satisfies Readonly<Record<string, readonly [number, Operation]>>

/**
 * The beginnings of the first sequences. Some rules of names apply only after four or five particular steps on one name, which hardly ever
 * come about by chance. The random steps then meet a name with a history.
 */
export const openings: readonly (readonly Operation[])[] = [
  // The replaced version stays, although a newer one goes.
  [setTo('A'), setTo('B'), onSite(rollBackStep), setTo('C')],
  // A removed name keeps its key and its numbers, but no domain.
  [setTo('A', domains[0]), setTo('B'), onSite((context, call) => keepStep(context, { ...call, keep: 1 })), onSite(removalStep), setTo('B')],
  // There is no way back to an unpinned version, and the current content makes no new one.
  [setTo('A'), setTo('B'), context => unpinAllStep({ ...context, who: 'ann' }, 'A'), onSite(rollBackStep), setTo('B')]
]

// ---- pinning ----

function pin(context: Context): Step {
  const { world, model, who } = context
  const [file, options] = [anyFile(context), anyOptions(context)]
  return {
    text: `pins ${file} at 9094 ${show(options)}`,
    run: () => outcomeOf(world.rest(who, client => client.pin(cidOf(file), world.options(options)))),
    apply: () => model.pin(who, file, options)
  }
}

function pinForCustomer(context: Context): Step {
  const { world, model, random } = context
  const owner = random.pick(customers)
  const file = anyFile(context)
  const options = { ...anyOptions({ ...context, who: owner }), name: `${prefixOf(owner)}${random.pick(['red', 'blue'])}` }
  return {
    who: operator,
    text: `pins ${file} at 9094 ${show(options)}`,
    run: () => outcomeOf(world.rest(operator, client => client.pin(cidOf(file), world.options(options)))),
    apply: () => model.pin(operator, file, options)
  }
}

/** A call for the broken file is agreed, fails in the Kubos, and is rolled back. */
function proxyPin(context: Context): Step {
  const { world, model, random, who } = context
  const [file, { name = '' }] = [random.chance(0.25) ? broken : anyFile(context), anyOptions(context)]
  return {
    text: `pin/add ${file} "${name}" at 9095`,
    run: () => outcomeOf(world.proxy(who, `pin/add?arg=${cidOf(file)}&name=${name}`)),
    apply: () => rolledBackIfBroken(model, file, () => model.pin(who, file, { name }, { kept: renewed(model, who, file) })),
    isEventual: file === broken
  }
}

function servicePin(context: Context): Step {
  const { world, model, who } = context
  const [file, { name, meta }] = [anyFile(context), anyOptions(context)]
  return {
    text: `requests ${file} at 9097 ${show({ name, meta })}`,
    run: () => outcomeOf(world.pinning(who, 'POST', '/pins', { cid: cidOf(file), name, meta })),
    apply: () => model.pin(who, file, { name, meta }, { isService: true })
  }
}

function upload(context: Context): Step | undefined {
  const { world, model, random, who } = context
  const [file, drawn, isAtProxy] = [anyFile(context), anyOptions(context), random.chance(0.5)]
  if (file === broken) return undefined
  const options: Options = isAtProxy ? { name: drawn.name } : drawn
  const content = new Blob([contentOf(file)])
  const form = new FormData()
  form.append('file', content, 'f')
  const send = () =>
    isAtProxy
      ? world.proxy(who, `add?cid-version=1${options.name ? `&pin-name=${options.name}` : ''}`, form)
      : world.rest(who, client => client.upload([{ path: 'f', content }], { ...world.options(options), cidVersion: 1 }))
  let outcome = ''
  return {
    text: `uploads ${file} at ${isAtProxy ? 9095 : 9094} ${show(options)}`,
    run: async () => (outcome = await outcomeOf(send())),
    apply() {
      // The model does not count the refused uploads that each peer remembers.
      if (outcome === 'throttled' && model.limits[who].bytesMax !== null) return outcome
      return model.mayUpload(who, file) ? model.pin(who, file, options, { kept: isAtProxy ? renewed(model, who, file) : {} }) : 'refused'
    }
  }
}

/** The old pin stays. */
function restUpdate(context: Context): Step | undefined {
  const { world, model, who } = context
  const [source, file, { name, expires }] = [anySource(context), anyFile(context), anyOptions(context)]
  if (source === undefined || source.file === file) return undefined
  const options = { ...world.options({ name, expires }), pinUpdate: cidOf(source.file) }
  return {
    text: `pins ${file} as an update of ${source.file} at 9094 ${show({ name, expires })}`,
    run: () => outcomeOf(world.rest(who, client => client.pin(cidOf(file), options))),
    apply: () => model.pin(who, file, { name, expires }, { kept: source })
  }
}

function proxyUpdate(context: Context): Step | undefined {
  const { world, model, random, who } = context
  const [source, file, isMove] = [anySource(context), random.pick(files), random.chance(0.8)]
  if (source === undefined || source.file === file) return undefined
  return {
    text: `pin/update ${source.file} to ${file} at 9095, unpin=${isMove}`,
    run: () => outcomeOf(world.proxy(who, `pin/update?arg=${cidOf(source.file)}&arg=${cidOf(file)}&unpin=${isMove}`)),
    apply() {
      if (model.seenBy(who, file).length > 0) return 'exists'
      const outcome = rolledBackIfBroken(model, file, () =>
        model.pin(who, file, {}, { kept: source, replaced: isMove ? source : undefined })
      )
      return outcome === 'ok' && isMove && model.ordinary(who, source.file) ? model.unpin(source.file, { who, port: 'proxy' }) : outcome
    },
    isEventual: file === broken
  }
}

function serviceReplace(context: Context): Step | undefined {
  const { world, model, random, who } = context
  const old = random.any(model.requests.filter(({ owner }) => owner === who))
  const [file, { name, meta }] = [random.pick(files), anyOptions(context)]
  if (old === undefined) return undefined
  return {
    text: `replaces ${describe(old)} by ${file} at 9097 ${show({ name, meta })}`,
    run: async () => outcomeOf(world.pinning(who, 'POST', await servicePath(world, who, old), { cid: cidOf(file), name, meta })),
    apply() {
      if (isVersion(old)) return 'refused'
      const outcome = model.pin(who, file, { name, meta }, { kept: { copies: old.copies }, replaced: old, isService: true })
      return outcome === 'ok' && file !== old.file ? model.remove([old], { who, port: 'pinning' }) : outcome
    }
  }
}

function edit(context: Context): Step | undefined {
  const { world, model, random, who } = context
  const edited = random.any(model.seenBy(who))
  if (edited === undefined) return undefined
  const options = anyOptions({ ...context, who: edited.owner })
  const isLeavingPrefix = who === operator && options.name?.startsWith(prefixOf(edited.owner)) === false
  return {
    text: `edits ${describe(edited)} to ${show(options)}`,
    async run() {
      const request = await world.idOf(who, edited)
      return outcomeOf(world.rest(who, client => client.pin(cidOf(edited.file), { ...world.options(options), request })))
    },
    apply: () => (isLeavingPrefix ? 'refused' : model.pin(who, edited.file, options, { edited, kept: edited }))
  }
}

// ---- unpinning ----

function unpin(context: Context): Step {
  const { model, random, who } = context
  const file = (random.chance(0.8) && random.any(model.seenBy(who))?.file) || random.pick(files)
  // Without a pin of the cluster, an operator's call goes to the Kubo, which may or may not have a copy.
  return unpinStep(context, file, model.isAwaitingSuccessor(file) ? 'rest' : random.pick(['rest', 'proxy']))
}

function unpinStep({ world, model, who }: Context, file: File, port: 'rest' | 'proxy'): Step {
  return {
    who,
    text: `unpins ${file} at ${port === 'rest' ? 9094 : 9095}`,
    run: () =>
      outcomeOf(port === 'rest' ? world.rest(who, client => client.unpin(cidOf(file))) : world.proxy(who, `pin/rm?arg=${cidOf(file)}`)),
    apply: () => model.unpin(file, { who, port })
  }
}

function unpinAll(context: Context): Step {
  const { model, random, who } = context
  return unpinAllStep(context, random.any(model.seenBy(who))?.file ?? random.pick(files))
}

function unpinAllStep({ world, model, who }: Context, file: File): Step {
  return {
    who,
    text: `unpins ${file} with all requests`,
    run: () => outcomeOf(world.rest(who, client => client.unpin(cidOf(file), { isAll: true }))),
    apply: () => model.remove(model.seenBy(who, file), { who, port: 'rest' })
  }
}

/** A customer also tries the ids of the others. */
function unpinRequest({ world, model, random, who }: Context): Step | undefined {
  const gone = random.any(random.chance(0.25) ? model.requests : model.seenBy(who))
  const port = random.pick(['rest', 'pinning'])
  // The id of the base request means the caller's own.
  if (gone === undefined || (!sees(who, gone) && gone.isBase)) return undefined
  const reader = sees(who, gone) ? who : operator
  return {
    text: `removes ${describe(gone)} at ${port === 'rest' ? 9094 : 9097}`,
    async run() {
      if (port === 'pinning') return outcomeOf(world.pinning(who, 'DELETE', await servicePath(world, reader, gone)))
      const request = await world.idOf(reader, gone)
      return outcomeOf(world.rest(who, client => client.unpin(cidOf(gone.file), { request })))
    },
    apply: () => model.remove(sees(who, gone) ? [gone] : [], { who, port })
  }
}

function unpinOwner({ world, model, random, who: drawn }: Context): Step | undefined {
  const { owner, file } = random.any(model.requests.filter(one => one.owner !== operator)) ?? {}
  const who = random.chance(0.7) ? operator : drawn
  if (owner === undefined || file === undefined) return undefined
  return {
    who,
    text: `unpins ${file} for the owner ${owner}`,
    run: () => outcomeOf(world.rest(who, client => client.unpin(cidOf(file), { owner }))),
    apply() {
      if (who === operator) return model.remove(model.seenBy(owner, file), { who, port: 'rest' })
      return who === owner ? model.unpin(file, { who, port: 'rest' }) : 'unauthorized'
    }
  }
}

// ---- batches and time ----

/** All parties draw from the same two keys. */
function batch(context: Context): Step {
  const { world, model, random, who } = context
  const changes = Array.from({ length: random.between(2, 5) }, () => ({
    file: anyFile(context),
    options: random.chance(0.35) ? null : anyOptions(context)
  }))
  const key = random.chance(0.7) ? `${random.below(2)}-${Math.floor(model.hour / trashHours)}-${world.startMs}` : undefined
  return sent(context, { who, key, changes, done: new Set() })
}

function repeatBatch(context: Context): Step | undefined {
  const earlier = context.random.any(context.memory.batches)
  return earlier && sent(context, earlier)
}

function sent({ world, model, memory }: Context, batch: Batch): Step {
  const { who, key, changes, done } = batch
  const wished = changes.map(({ file, options }): WishedChange => ({ cid: cidOf(file), options: options && world.options(options) }))
  const lines = changes.map(({ file, options }) => (options ? `pin ${file} ${show(options)}` : `unpin ${file}`))
  return {
    who,
    text: `${done.size > 0 ? 'repeats' : 'sends'} a batch${key ? ` with key ${key[0]}` : ''}: ${lines.join('; ')}`,
    async run() {
      const answer = world.list(who, client => client.changePins(Readable.from(wished), { key }))
      const outcome = await outcomeOf(answer)
      return outcome === 'ok' ? (await answer).map(({ fault, isRepeated }) => fault ?? (isRepeated ? 'repeated' : 'ok')) : outcome
    },
    apply() {
      const earlier = memory.batches.find(other => other.who === who && other.key === key)
      if (earlier !== undefined && show(earlier.changes) !== show(changes)) return 'refused'
      const made = earlier?.done ?? done
      const outcomes = changes.map(({ file, options }, at) => {
        if (made.has(at)) return 'repeated'
        const outcome = options ? model.pin(who, file, options) : model.unpin(file, { who, port: 'rest' })
        if (outcome === 'ok') made.add(at)
        return outcome
      })
      if (key !== undefined && earlier === undefined && made.size > 0) memory.batches.push(batch)
      return outcomes
    }
  }
}

function wait({ world, model, memory, random }: Context): Step {
  const hours = random.chance(0.1) ? trashHours + 24 : 1
  return {
    who: operator,
    text: `waits until hour ${model.hour + hours}`,
    run: () => world.cluster.advance(hours),
    apply() {
      // Keys are promised for a day only.
      if (hours > 24) memory.batches = []
      model.advance(hours)
    },
    isEventual: true
  }
}

// ---- the trash and backups ----

function restore(context: Context): Step | undefined {
  const { world, model, random, who } = context
  const { filter, text, rows } = anySelection(context) ?? {}
  if (rows === undefined) return undefined
  const options: RestoreOptions = { ...filter, withExpired: random.chance(0.4) }
  // The content is never collected.
  const line = (request: string, result: string, content: string | null) => `${request}: ${result} ${request[0] === broken ? '' : content}`
  return {
    text: `restores ${text}${options.withExpired ? ', with expired ones' : ''}`,
    async run() {
      const outcomes = await world.list(who, client => client.restoreTrash(options))
      return outcomes.map(({ request, result, content }) => line(world.observed(request), result, content))
    },
    apply: () =>
      rows.map(row => {
        const result = model.restore(who, row, { withExpired: options.withExpired === true })
        return line(describe(row.request), result, result === 'restored' ? 'present' : null)
      })
  }
}

function emptyTrash(context: Context): Step | undefined {
  const { world, model, random } = context
  const who = random.chance(0.7) ? operator : context.who
  const { filter, text, rows } = anySelection({ ...context, who }) ?? {}
  if (rows === undefined) return undefined
  return {
    who,
    text: `empties the trash: ${text}`,
    async run() {
      const counts = world.list(who, client => client.emptyTrash(filter && hasFilter(filter) ? filter : { isAll: true }))
      const outcome = await outcomeOf(counts)
      return outcome === 'ok' ? (await counts).at(-1) : outcome
    },
    apply() {
      if (who !== operator) return 'unauthorized'
      model.purge(rows)
      return rows.length
    }
  }
}

function exportPins({ world, model, memory }: Context): Step | undefined {
  const { requests } = model
  if (requests.length === 0) return undefined
  return {
    who: operator,
    text: `exports backup ${memory.backups.length}`,
    async run() {
      const pins = await world.rest(operator, async client => Array.fromAsync((await client.exportState()).pins))
      memory.backups.push({ pins, requests })
      return pins.length
    },
    apply: () => new Set(requests.map(({ file }) => file)).size
  }
}

function importPins({ world, model, memory, random }: Context): Step | undefined {
  const backup = random.any(memory.backups)
  const existing = random.pick(['replace', 'replace-all', 'keep'])
  const isTrial = random.chance(0.1)
  if (backup === undefined) return undefined
  return {
    who: operator,
    text: `imports backup ${memory.backups.indexOf(backup)} with ${existing}${isTrial ? ', as a dry run' : ''}`,
    async run() {
      const progress = world.list(operator, client => client.importPins(Readable.from(backup.pins), { existing, isTrial }))
      const outcome = await outcomeOf(progress)
      if (outcome !== 'ok') return outcome
      const { pins, added } = (await progress).at(-1) ?? {}
      return { pins, added }
    },
    apply() {
      const wanted = [...new Set(backup.requests.filter(one => !model.hasExpired(one)).map(({ file }) => file))]
      const added = wanted.filter(file => model.seenBy(operator, file).length === 0).length
      if (!isTrial) model.import(backup.requests, existing)
      return wanted.some(file => model.denied.has(file)) ? 'refused' : { pins: wanted.length, added }
    }
  }
}

function saveState({ world, model, memory, random, who: drawn }: Context): Step {
  const who = random.chance(0.8) ? operator : drawn
  return {
    who,
    text: `saves state ${memory.states.length}`,
    async run() {
      const answer = world.list(who, client => client.saveState({ withKeys: true }))
      const outcome = await outcomeOf(answer)
      if (outcome !== 'ok') return outcome
      memory.states.push({ pages: await answer, published: model.published })
      return (await answer).flatMap(({ denyRules }) => denyRules.map(({ cid }) => fileOf(cid))).sort()
    },
    apply: () => (who === operator ? [...model.denied].sort() : 'unauthorized')
  }
}

/** Tokens, rules and names stay as they are now. Only the published list is asked back. */
function restoreState({ world, model, memory, random }: Context): Step | undefined {
  const [saved, withRemoved] = [random.any(memory.states), random.chance(0.6)]
  if (saved === undefined) return undefined
  return {
    who: operator,
    text: `restores state ${memory.states.indexOf(saved)}${withRemoved ? ', with a removed list' : ''}`,
    async run() {
      // A restored list takes its sequence number from the clock, which the model outruns by signing many lists a second.
      if (model.published === null) world.cluster.published.records.clear()
      const items = await Array.fromAsync(saved.pages, page =>
        world.rest(operator, client => client.restoreState(page, { withRemoved: withRemoved && page.lists.length > 0 }))
      )
      return items.flat().flatMap(({ kind, status }) => (status === 'restored' || status === 'conflict' ? [`${kind} ${status}`] : []))
    },
    apply() {
      if (!withRemoved || model.published !== null || saved.published === null) return []
      model.published = saved.published
      return ['list restored']
    }
  }
}

function reportBackup({ world, model, random, who: drawn }: Context): Step {
  const who = random.chance(0.8) ? operator : drawn
  const [isComplete, scope] = [random.chance(0.5), random.chance(0.8) ? 'whole' : 'limited'] as const
  return {
    who,
    text: `reports a ${scope} backup that is ${isComplete ? '' : 'not '}complete`,
    run: () => outcomeOf(world.rest(who, client => client.reportBackup({ ...completeBackup, isComplete, scope }))),
    apply() {
      if (who !== operator) return 'unauthorized'
      if (scope === 'whole') model.backups = { last: model.hour, complete: isComplete ? model.hour : model.backups.complete, isComplete }
      return 'ok'
    }
  }
}

// ---- names ----

interface SiteCall {
  readonly who: Party
  readonly site: Site
  /** Whether the party may change the name. */
  readonly isOwn: boolean
}

interface Deploy {
  readonly who: Party
  readonly label: string
  readonly file: File
  readonly domain?: string | undefined
}

function setTo(file: File, domain?: string): Operation {
  return context => deployStep(context, { who: domain ? operator : 'ann', label: 'ann/site-ann', file, domain })
}

function onSite(stepOf: (context: Context, call: SiteCall) => Step): Operation {
  return context => {
    const [site] = context.model.sitesOf('ann')
    return site && stepOf(context, { who: 'ann', site, isOwn: true })
  }
}

/** The operator also deploys for customers. Most deploys go to a name that exists. */
function deploy(context: Context): Step {
  const { model, random } = context
  const site = random.chance(0.7) ? random.any(model.sitesOf(operator)) : undefined
  const owner = site ? (customers.find(one => site.label.startsWith(prefixOf(one))) ?? operator) : context.who
  const who = random.chance(0.3) ? operator : owner
  const label = `${prefixOf(owner)}site-${owner}`
  return deployStep(context, { who, label, file: anyFile(context), domain: random.chance(0.25) ? random.pick(domains) : undefined })
}

function deployStep(context: Context, { who, label, file, domain }: Deploy): Step {
  const { world, model } = context
  return {
    who,
    text: `sets ${label} to ${file}${domain ? ` with ${domain}` : ''}`,
    run: () => outcomeOf(setName(context, { who, label, file, domain, via: world.via }).then(name => requireLater(context, name))),
    apply: () => model.deploy(who, label, file, domain),
    isEventual: file === broken
  }
}

/** Two deploys at once through different peers. The model takes only their order from the answers. */
function deployTwice(context: Context): Step | undefined {
  const { world, model, random } = context
  const who = random.pick<Party>([operator, 'ann'])
  const label = `${prefixOf(who)}site-${who}`
  const usable = files.filter(file => file !== broken && !model.denied.has(file) && file !== model.sites.get(label)?.current?.file)
  const start = random.below(usable.length || 1)
  const both = [...usable.slice(start), ...usable.slice(0, start)].slice(0, 2)
  if (both.length < 2) return undefined
  const inOrder: File[] = []
  return {
    who,
    text: `sets ${label} to ${both.join(' and to ')} at once`,
    async run() {
      const calls = both.map(async (file, at) => {
        return { file, name: await setName(context, { who, label, file, via: (world.via + at) % peerNumbers.length }) }
      })
      for (const { file, name } of (await Promise.all(calls)).sort((one, other) => (one.name.current ?? 0) - (other.name.current ?? 0))) {
        requireLater(context, name)
        inOrder.push(file)
      }
      return ['ok', 'ok']
    },
    apply: () => inOrder.map(file => model.deploy(who, label, file))
  }
}

function rollBack(context: Context): Step | undefined {
  const [{ random }, call] = [context, anySite(context)]
  if (call === undefined) return undefined
  const { lastNumber } = call.site
  return rollBackStep(context, { ...call, to: random.chance(0.5) ? undefined : random.between(Math.max(1, lastNumber - 2), lastNumber) })
}

function rollBackStep(context: Context, { who, site, isOwn, to }: SiteCall & { readonly to?: number | undefined }): Step {
  const { world, model } = context
  const name = isOwn ? site.label : (context.memory.names.get(site.label)?.id ?? '')
  return {
    who,
    text: `rolls ${site.label} back${to ? ` to ${to}` : ''}`,
    run: () => outcomeOf(world.rest(who, client => client.rollBackName(name, { to })).then(answer => requireLater(context, answer))),
    apply: () => (isOwn ? model.rollBack(who, site, to) : 'refused')
  }
}

function changeKeep(context: Context): Step | undefined {
  const call = anySite(context)
  return call?.isOwn ? keepStep(context, { ...call, keep: context.random.between(1, 4) }) : undefined
}

function keepStep({ world, model }: Context, { who, site, keep }: SiteCall & { readonly keep: number }): Step {
  return {
    who,
    text: `has ${site.label} keep ${keep}`,
    run: () => outcomeOf(world.rest(who, client => client.changeName(site.label, { keep }))),
    apply: () => model.setKeep(who, site, keep)
  }
}

function removeName(context: Context): Step | undefined {
  const call = anySite(context)
  return call && removalStep(context, call)
}

function removalStep({ world, model, memory }: Context, { who, site, isOwn }: SiteCall): Step {
  return {
    who,
    text: `removes the name ${site.label} by its id`,
    run: () => outcomeOf(world.rest(who, client => client.removeName(memory.names.get(site.label)?.id ?? ''))),
    apply: () => (isOwn ? model.removeSite(who, site) : 'refused')
  }
}

async function setName({ world, model }: Context, { who, label, file, domain, via }: Deploy & { readonly via: number }): Promise<Name> {
  const options = { domains: domain ? [domain.toUpperCase()] : [], keep: model.sites.has(label) ? undefined : 2 }
  const progress = await world.list(who, () => world.client(who, [via]).setName(label, cidOf(file), options))
  return progress.at(-1)?.name ?? assert.fail('the last item has no name')
}

/** A name keeps its id, also through a removal, and each record has a higher sequence number. */
function requireLater({ memory }: Context, name: Name): void {
  const { id = name.id, sequence = -1 } = memory.names.get(name.label) ?? {}
  assert.ok(name.id === id && (name.sequence ?? -1) > (sequence ?? -1), `${name.id} at ${name.sequence} follows ${id} at ${sequence}`)
  memory.names.set(name.label, name)
}

/** A name, and usually a party that may change it. */
function anySite({ model, random, who: drawn }: Context): SiteCall | undefined {
  const site = random.any(model.sitesOf(operator))
  const mayChange = (who: Party) => site !== undefined && model.sitesOf(who).includes(site)
  const who = random.chance(0.4) ? drawn : (customers.find(mayChange) ?? operator)
  return site && { who, site, isOwn: mayChange(who) }
}

// ---- takedown ----

/** A customer tries it too. */
function deny(context: Context): Step {
  const { world, model, random } = context
  const who = random.chance(0.8) ? operator : context.who
  const file = (random.chance(0.4) && random.any(model.trash)?.request.file) || anyFile(context)
  return {
    who,
    text: `denies ${file}`,
    run: () => outcomeOf(world.rest(who, client => client.deny(cidOf(file), { reason: `ordered by ${who}` }))),
    apply() {
      if (who !== operator) return 'unauthorized'
      model.deny(file)
      return 'ok'
    },
    isEventual: true
  }
}

function liftRule({ world, model, random }: Context): Step | undefined {
  const file = random.any([...model.denied])
  if (file === undefined) return undefined
  return {
    who: operator,
    text: `removes the deny rule for ${file}, and the Kubos get its content again`,
    async run() {
      await world.rest(operator, client => client.removeDenyRule(cidOf(file)))
      await world.cluster.restoreContent([file])
    },
    apply: () => void model.denied.delete(file)
  }
}

// ---- administration ----

function publish({ world, model, random }: Context): Step {
  const selection = random.chance(0.7) ? { prefix: prefixOf(random.pick(customers)) } : { metadata: { tier: 'gold' } }
  const options = { ...selection, hasNames: true, addresses: [world.cluster.url(0, 'rest')] }
  const isEnd = model.published !== null && random.chance(0.3)
  return {
    who: operator,
    text: isEnd ? 'stops publishing' : `publishes ${show(selection)}`,
    run: () => outcomeOf(world.rest<unknown>(operator, client => (isEnd ? client.unpublish('list') : client.publish('list', options)))),
    apply() {
      model.published = isEnd ? null : selection
      return 'ok'
    }
  }
}

function changeLimits({ world, model, random }: Context): Step {
  const customer = random.pick(['bob', 'cyd', 'cyd'])
  const limits = random.pick<Partial<Limits>>([
    { pinsMax: random.pick([1, 2, 3, null]) },
    { bytesMax: random.pick([52_500, 102_500, null]) },
    { copiesMax: random.pick([1, 2, null]) }
  ])
  return {
    who: operator,
    text: `gives ${customer} the limit ${show(limits)}`,
    run: async () => (await world.rest(operator, client => client.changeToken(customer, limits))).unconfirmed,
    apply() {
      model.limits[customer] = { ...model.limits[customer], ...limits }
      return []
    }
  }
}

function rotate({ world, random }: Context): Step {
  const [customer, hasGrace] = [random.pick(customers), random.chance(0.5)]
  return {
    who: operator,
    text: `rotates the secret of ${customer}${hasGrace ? ', with a grace period' : ''}`,
    async run() {
      const old = world.secrets.get(customer)
      const { token } = await world.client(operator).rotateToken(customer, hasGrace ? { graceMs: 600_000 } : {})
      world.secrets.set(customer, token.reveal())
      return hasGrace ? world.statusesOf(old) : world.expectRefused(old)
    },
    apply: () => (hasGrace ? [200] : undefined)
  }
}

/** The customer returns at once, so that it can take part in the rest of the sequence. */
function removeCustomer({ world, model, random }: Context): Step {
  const [customer, withPins] = [random.pick(customers), random.chance(0.7)]
  return {
    who: operator,
    text: `removes ${customer} ${withPins ? 'with' : 'without'} the pins, and makes the token again`,
    async run() {
      const client = world.client(operator)
      const progress = withPins ? await Array.fromAsync(client.removeCustomer(customer)) : await client.removeToken(customer).then(() => [])
      world.expectRefused(world.secrets.get(customer))
      await world.addCustomer(customer)
      return progress.at(-1)?.removed ?? 0
    },
    apply() {
      const removed = withPins ? model.usage(customer).pins : 0
      if (withPins) for (const site of model.sitesOf(customer)) model.removeSite(operator, site)
      if (withPins) model.remove(model.seenBy(customer), { who: operator, port: 'rest' })
      return removed
    }
  }
}

function restart({ world }: Context): Step {
  return { who: operator, text: 'restarts this peer', run: () => world.settle().then(() => world.cluster.restart(world.via)), apply() {} }
}

// ---- arguments ----

const show = (value: object) => JSON.stringify(value).replaceAll('"', '')

/** Often one that is pinned, because the faults are where owners meet. */
function anyFile({ model, random }: Context): File {
  return (random.chance(0.4) && random.any(model.requests)?.file) || random.pick(files)
}

/** Names and metadata contain the name of the party, so that a leak can be seen in any answer. */
function anyOptions({ model, random, who }: Context): Options {
  if (random.chance(0.2)) return {}
  const maybe = <Value>(probability: number, value: Value) => (random.chance(probability) ? value : undefined)
  const copies: Copies = random.pick([
    [1, 1],
    [1, 1],
    [1, 3],
    [3, 3],
    [-1, -1]
  ])
  return {
    name: maybe(0.85, `${maybe(0.3, prefixOf(who)) ?? ''}${random.pick(['red', 'blue'])}-${who}-${random.below(3)}`),
    meta: maybe(0.5, { tier: random.pick(['gold', 'tin']), of: who }),
    copies: maybe(0.4, copies),
    expires: maybe(0.35, model.hour + random.pick([0.5, 1.5]))
  }
}

/** The request that an update of its file copies. */
function anySource({ model, random, who }: Context): Request | undefined {
  return random.any(files.flatMap(file => model.primary(who, file) ?? []).filter(({ owner }) => owner === who))
}

/** A filter that some row of anybody's trash matches, and the rows that it selects for the caller. */
function anySelection({ world, model, random, who }: Context) {
  const listed = (row: Trashed) => world.rows.get(row) ?? { entry: '', removedAt: 0 }
  const own = model.trash.filter(({ request }) => sees(who, request))
  const row = random.any(random.chance(0.2) ? model.trash : own)
  if (row === undefined) return undefined
  const { file, owner } = row.request
  const { entry, removedAt } = listed(row)
  const namePrefix = `${prefixOf(who === operator ? owner : who)}${random.pick(['', 'red'])}` || 'blue'
  const remover = row.by?.who ?? operator
  const position = `row ${model.trash.indexOf(row)}`
  const [text, filter, matches] = random.pick<readonly [string, TrashFilter, (other: Trashed) => boolean]>([
    ['all', {}, () => true],
    [`file ${file}`, { cids: [cidOf(file)] }, ({ request }) => request.file === file],
    [`prefix "${namePrefix}"`, { namePrefix }, ({ request }) => request.name.startsWith(namePrefix)],
    [`what ${remover} removed`, { removedBy: remover }, ({ by }) => by?.who === remover && (who === operator || who === remover)],
    [`since ${position}`, { since: removedAt }, other => listed(other).removedAt >= removedAt],
    [`until ${position}`, { until: removedAt }, other => listed(other).removedAt <= removedAt],
    [`the entry of ${position}`, { entries: [entry] }, other => other === row]
  ])
  return { text, filter, rows: own.filter(matches) }
}

/** What a call at the IPFS proxy keeps of the caller's request. */
function renewed(model: Reference, who: Party, file: File): Partial<Request> {
  return { ...model.ordinary(who, file), expires: undefined }
}

function rolledBackIfBroken(model: Reference, file: File, change: () => string): string {
  const { requests } = model
  const outcome = change()
  if (outcome !== 'ok' || file !== broken) return outcome
  model.requests = requests
  return 'failed'
}

/** At the pinning service, the id of the base request, and for a customer of its ordinary request, is the CID. */
async function servicePath(world: World, who: Party, request: Request): Promise<string> {
  const isOrdinary = who === operator ? request.isBase : request.slot === 0
  return `/pins/${isOrdinary ? '' : `${await world.idOf(who, request)}-`}${cidOf(request.file)}`
}

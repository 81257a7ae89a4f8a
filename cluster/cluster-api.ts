/** Passes each call of `ClusterApi` to the part that answers it. */

import type { OfOwner, Signed } from '../src/api/call-options.ts'
import type { ClusterApi } from '../src/api/cluster-api.ts'
import { formatInvitation, reachable } from '../src/api/json/invitation-line.ts'
import { invalid } from '../src/errors.ts'
import { ownRequests, requestsOf } from '../src/pin-requests.ts'
import { Secret } from '../src/secret.ts'
import type { PeerId, Pin } from '../src/types.ts'
import type { BlockTransfer } from './content/block-transfer.ts'
import { resolvePath } from './content/resolve-path.ts'
import type { BackupsParts } from './features/backup/backup-feature.ts'
import type { TokensParts } from './features/customers/customers-feature.ts'
import type { Feed } from './features/feed/feed.ts'
import type { PublishingParts } from './features/followers/followers-feature.ts'
import type { Names } from './features/names/names.ts'
import type { Rules } from './features/takedown/rules.ts'
import type { Activity } from './health/activity.ts'
import type { Events } from './health/events.ts'
import type { CopiesParts } from './parts/copies.ts'
import type { Core } from './parts/core.ts'
import type { HealthParts } from './parts/health.ts'
import type { PeersParts } from './parts/peers.ts'
import type { PinsParts, UpkeepParts } from './parts/pins.ts'
import { isSmallList, type ListLimiter } from './pins/list-limits.ts'
import { asSeen, hasExpired, notPinned } from './pins/request-edits.ts'
import { explained } from './placement/explanation.ts'
import { planned } from './placement/plan.ts'
import { withMatched } from './state/pin-match.ts'

export interface ClusterApiParts {
  readonly peers: PeersParts
  readonly pins: PinsParts
  readonly tokens: TokensParts
  readonly publishing: PublishingParts
  readonly copies: CopiesParts
  readonly health: HealthParts
  readonly rules: Rules
  readonly blocks: BlockTransfer
  readonly backups: BackupsParts
  readonly upkeep: UpkeepParts
  readonly names: Names
  readonly events: Events
  readonly feed: Feed
  readonly activity: Activity
  readonly lists: ListLimiter
}

export function clusterApi({ self, settings, pinset, agreed }: Core, parts: ClusterApiParts): ClusterApi {
  const { names: named, publishing, health, rules, events, feed, activity, lists } = parts
  const { consensus, requireState, requireFresh } = agreed
  const { roster, candidates, absences, duties, invitations, removal, peers, secrets } = parts.peers
  const { pins, changes, transfer, trash, owners } = parts.pins
  const { statuses, wait, recovery, table, repositories } = parts.copies
  const { tokens } = parts.tokens
  const { balance, balanceCalls } = parts.upkeep
  const { publisher } = publishing
  /** Looks up names quickly, for answers that name many peers. */
  const names = () => {
    const byId = new Map(roster.peers.map(({ id, name }) => [id, name]))
    return (peer: PeerId) => byId.get(peer) ?? ''
  }
  /** Emits an event with the author of an action, once it has succeeded. */
  const audited = async <T>(work: Promise<T>, topic: string, text: string, { author }: Signed = {}): Promise<T> => {
    const result = await work
    events.emit(topic, text, { author })
    return result
  }
  /** Gives a call that names an owner the scope of that owner's token. */
  const scoped = <Options extends OfOwner>(options: Options): Options =>
    options.owner === undefined ? options : { ...options, scope: owners.scopeOf(options.owner) }
  return {
    id: async () => peers.own(),
    version: async () => settings.version,
    peers: (options = {}) => lists.of('peers', options, async () => peers.all(options)),
    removePeer: (peer, options) => removal.remove(peer, options),
    async plan({ drained, signal } = {}) {
      requireState()
      const all = candidates().map(candidate => (candidate.id === drained ? { ...candidate, isDraining: true } : candidate))
      if (drained !== undefined && !all.some(({ id }) => id === drained))
        throw invalid(`${drained} is not a member of this cluster: "flotilla peers ls" lists the members`)
      return planned({ pinset, candidates: all, nameOf: names(), isOn: settings.restoring.delayMs !== null }, { signal })
    },
    planBalance: options => balanceCalls.plan(options),
    startBalance: options => balanceCalls.start(options),
    stopBalance: options => balanceCalls.stop(options),
    async balance() {
      requireState()
      return balance.status
    },
    setDuty: (peer, duty, options) => duties.set(peer, duty, options),
    leave: options => removal.leave(options),
    async invite(options) {
      const invitation = await audited(invitations.invite(options), 'invitation made', 'an invitation for a new peer was made', options)
      if (!options?.withLine) return invitation
      const secret = settings.secrets.present && new Secret(settings.secrets.present.current)
      const { clusterId } = consensus.status()
      return {
        ...invitation,
        line: new Secret(formatInvitation({ clusterId, secret, addresses: reachable(peers.own()), token: invitation.token }))
      }
    },
    invitations: options => invitations.list(options),
    revokeInvitation: (id, options) => audited(invitations.revoke(id, options), 'invitation revoked', 'an invitation was revoked', options),
    addToken: (name, options) => tokens.add(name, options),
    tokens: options => tokens.list(options),
    token: (name, options) => tokens.get(name, options),
    changeToken: (name, options) => tokens.change(name, options),
    rotateToken: (name, options) => tokens.rotate(name, options),
    removeCustomer: (name, options) => parts.tokens.removeCustomer(name, options),
    removeToken: (name, options) => tokens.remove(name, options),
    publish: (name, options) => publisher.publish(name, options),
    publications: options => publisher.publications(options),
    unpublish: (name, options) => publisher.unpublish(name, options),
    outsideCopies: (cid, options) => publisher.copiesOf(cid, options),
    answerFollower: (message, options) => publishing.endpoint.answer(message, options),
    names: ({ reader: _, ...options } = {}) =>
      lists.of('pins', { signal: options.signal }, async () => {
        await requireFresh(options)
        return named.list(options)
      }),
    async name(name, options = {}) {
      await requireFresh(options)
      return named.get(name, options)
    },
    checkName: (name, options) => named.checkName(name, options),
    setName: (name, target, options) => named.setName(name, target, options),
    rollBackName: (name, options) => named.rollBackName(name, options),
    changeName: (name, options) => named.changeName(name, options),
    removeName: (name, options) => named.removeName(name, options),
    importName: (label, key, options) => named.importName(label, key, options),
    async exportName(name, options) {
      requireState()
      return named.exportName(name, options)
    },
    trackName: (label, source, options) => named.trackName(label, source, options),
    pin: (target, options) => (options?.staging ? named.stage(target, options.staging, options) : pins.pin(target, options)),
    unpin: async (target, options = {}) => pins.unpin(target, scoped(options)),
    changePins: (requested, options = {}) => changes.change(requested, scoped(options)),
    async requests(cid, options = {}) {
      await requireFresh(options)
      const pin = await pinset.get(cid)
      const { scope } = options
      const own = ownRequests(pin ? requestsOf(pin) : [], scope?.prefix)
      const live = own.filter(request => !hasExpired(request, parts.peers.nowMs()))
      const requests = scope === undefined ? own : asSeen(live, scope.prefix, owners.isUnder)
      if (requests.length === 0) throw notPinned(cid)
      return requests.toSorted((one, other) => one.created - other.created).map(request => owners.described(cid, request, options))
    },
    trash: ({ consistency, reader, ...query } = {}) =>
      lists.of('pins', { signal: query.signal, reader: isSmallList(query) ? undefined : reader }, async () => {
        await requireFresh({ consistency, signal: query.signal })
        return trash.list(scoped(query))
      }),
    restoreTrash: (options = {}) => trash.restore(scoped(options)),
    emptyTrash: (options = {}) => trash.empty(scoped(options)),
    previewDeny: (cid, options) => rules.preview(cid, options),
    deny: (cid, options) => rules.add(cid, options),
    denyRules: options => rules.list(options),
    removeDenyRule: (cid, options) => rules.remove(cid, options),
    resolve: (path, options) => resolvePath(parts.pins.paths, path, options),
    async allocation(cid, options) {
      await requireFresh(options)
      const pin = await pinset.get(cid)
      if (pin === undefined) throw notPinned(cid)
      return pin
    },
    allocations: ({ consistency, signal, reader, owner, scope, ...filter } = {}) =>
      lists.of('pins', { signal, reader: isSmallList(filter) ? undefined : reader }, async () => {
        await requireFresh({ consistency, signal })
        const found = pinset.find(filter, { view: owners.viewOf({ owner, scope }, parts.peers.nowMs()), signal })
        return owner === undefined ? found : allWithMatched(found)
      }),
    pinPages: (options = {}) =>
      lists.of('pins', options, async () => {
        await requireFresh(options)
        return pinset.pages()
      }),
    async findPins({ owner, scope, ...query } = {}) {
      requireState()
      const page = await table.findPins(query, owners.viewOf({ owner, scope }, parts.peers.nowMs()))
      return owner === undefined ? page : { ...page, pins: page.pins.map(withMatched) }
    },
    async explain(cid) {
      requireState()
      return explained(cid, await pinset.get(cid), {
        candidates: candidates(),
        nameOf: names(),
        awayMs: peer => absences.of(peer),
        delayMs: settings.restoring.delayMs,
        spreadOver: settings.placement.spreadOver,
        factors: { min: settings.pins.replicationMin, max: settings.pins.replicationMax }
      })
    },
    requested: ({ consistency, signal, reader, scope, ...filter } = {}) =>
      lists.of('requests', { signal, reader }, async () => {
        await requireFresh({ consistency, signal })
        return pinset.requested({ ...filter, prefix: scope?.prefix })
      }),
    async status(cid, options) {
      await requireFresh(options)
      return statuses.one(cid, options)
    },
    statuses: ({ reader, ...options } = {}) =>
      lists.of('statuses', { signal: options.signal, reader: isSmallList(options) ? undefined : reader }, async () => {
        await requireFresh(options)
        return statuses.many(options)
      }),
    follow: wait,
    async recover(cid, options) {
      requireState()
      return recovery.one(cid, options)
    },
    async cancel(cid, options) {
      requireState()
      return recovery.cancel(cid, options)
    },
    recoverAll: options => recovery.all(options),
    events: options => events.all(options),
    feed: options => feed.pages(options),
    repositories: options => repositories.sizes(options),
    collectGarbage: options => {
      events.emit('garbage collection', 'a garbage collection was asked for', { author: options?.author })
      const { which = 'all', signal } = options ?? {}
      const asked = roster.ids.filter(peer => which === 'all' || (peer === self) === (which === 'local'))
      return balanceCalls.noting(repositories.collect(options), asked, { signal })
    },
    async exportState(options = {}) {
      await lists.enter('pins', options)
      const { index, pins } = await transfer.export(options)
      return { index, pins: lists.timeSliced(pins) }
    },
    async *importPins(given, options) {
      let pins = 0
      try {
        for await (const progress of transfer.import(given, options)) {
          pins = progress.pins
          yield progress
        }
      } finally {
        if (pins > 0 && !options?.isTrial)
          events.emit('pins imported', `${pins === 1 ? '1 pin was' : `${pins} pins were`} imported`, { author: options?.author })
      }
    },
    ...parts.backups,
    readBlocks: (wanted, options) => parts.blocks.read(wanted, options),
    findBlocks: (cids, options) => parts.blocks.find(cids, options),
    writeBlocks: (blocks, options) => parts.blocks.write(blocks, options),
    secretStatus: options => secrets.status(options),
    replaceSecret: options => audited(secrets.replace(options), 'secret replaced', 'the secret of the cluster was replaced', options),
    endOldSecret: options => audited(secrets.endOld(options), 'old secret ended', 'the old secret of the cluster was ended', options),
    overview: async () => health.overview(),
    shortage: async () => health.shortPins.current,
    activity: options => activity.all(options)
  }
}

async function* allWithMatched(pins: AsyncIterable<Pin>): AsyncGenerator<Pin, void, undefined> {
  for await (const pin of pins) yield withMatched(pin)
}

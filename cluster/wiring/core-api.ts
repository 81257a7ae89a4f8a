/** Passes each call of the core to the part that answers it. Each feature brings its own calls. */

import type { Signed } from '../../src/api/call-options.ts'
import type { ChecksApi } from '../../src/api/checks.ts'
import type { CoreApi } from '../../src/api/core.ts'
import { formatInvitation, reachable } from '../../src/api/json/invitation-line.ts'
import { type PinSizesApi, sizedPinsMax } from '../../src/api/pin-sizes.ts'
import type { ReplicationApi } from '../../src/api/replication.ts'
import type { StopPlanApi } from '../../src/api/stop-plan.ts'
import { invalid, notPinned } from '../../src/errors.ts'
import { ownRequests, requestsOf } from '../../src/pin-requests.ts'
import { Secret } from '../../src/secret.ts'
import type { PeerId, Pin } from '../../src/types.ts'
import { resolvePath } from '../content/resolve-path.ts'
import { pinsOf } from '../copies/cid-pages.ts'
import { planStop } from '../copies/stop-plan.ts'
import { isSmallList } from '../pins/list-limits.ts'
import { asSeen, hasExpired, shareOf } from '../pins/request-edits.ts'
import { explained } from '../placement/explanation.ts'
import { planned } from '../placement/plan.ts'
import { withMatched } from '../state/indexes/pin-match.ts'
import type { Core } from './core.ts'

export function coreApi(core: Core): CoreApi & ChecksApi & StopPlanApi & ReplicationApi & PinSizesApi {
  const { self, settings, pinset, pins, changes, transfer, owners, content, health, events, activity, lists } = core
  const { consensus, requireState, requireFresh, isCutOff } = core.agreed
  const { roster, candidates, absences, duties, invitations, removal, peers, secrets, time } = core.peers
  const { statuses, wait, recovery, repositories, view, measure } = core.copies
  const { hooks } = core.features.parts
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
      const isOn = settings.restoring.delayMs !== null
      return planned({ pinset, candidates: all, measure, nameOf: names(), isOn, marksSince: hooks.balance.marksSince() }, { signal })
    },
    async planStop(stopped, options = {}) {
      requireState()
      return planStop(stopped, { ...health.holders, consensus, pinset, view, majority: health.majority }, options)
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
    pin: (target, options) => (options?.staging ? hooks.stage(target, options.staging, options) : pins.pin(target, options)),
    unpin: async (target, options = {}) => pins.unpin(target, owners.scoped(options)),
    changePins: (requested, options = {}) => changes.change(requested, owners.scoped(options)),
    setReplication: (change, options = {}) => core.replication.set(change, options),
    async *pinSizes(cids, { scope, signal } = {}) {
      requireState()
      if (cids.length > sizedPinsMax) throw invalid(`one call takes at most ${sizedPinsMax} CIDs`)
      const pinned = await Array.fromAsync(pinsOf(pinset, cids))
      const seen = pinned.filter(pin => scope === undefined || shareOf(pin, scope.prefix, time.passedMs()) !== undefined)
      const sizes = await core.copies.measure(seen, { isStated: true, signal })
      const byCid = new Map(seen.map(({ cid }, at) => [cid, sizes[at]]))
      for (const cid of cids) yield { cid, size: byCid.get(cid) ?? null }
    },
    async requests(cid, options = {}) {
      await requireFresh(options)
      const pin = await pinset.get(cid)
      const { scope } = options
      const own = ownRequests(pin ? requestsOf(pin) : [], scope?.prefix)
      const live = own.filter(request => !hasExpired(request, time.passedMs()))
      const requests = scope === undefined ? own : asSeen(live, scope.prefix, owners.isUnder)
      if (requests.length === 0) throw notPinned(cid)
      return requests.toSorted((one, other) => one.created - other.created).map(request => owners.described(cid, request, options))
    },
    resolve: (path, options) => resolvePath(hooks.paths, path, options),
    async allocation(cid, options) {
      await requireFresh(options)
      const pin = await pinset.get(cid)
      if (pin === undefined) throw notPinned(cid)
      return pin
    },
    allocations: ({ consistency, signal, reader, owner, scope, ...filter } = {}) =>
      lists.of('pins', { signal, scope, reader: isSmallList(filter) ? undefined : reader }, async () => {
        await requireFresh({ consistency, signal })
        const found = pinset.find(filter, { view: owners.viewOf({ owner, scope }, time.passedMs()), signal })
        return owner === undefined ? found : allWithMatched(found)
      }),
    pinPages: (options = {}) =>
      lists.of('pins', options, async () => {
        await requireFresh(options)
        return pinset.pages()
      }),
    async explain(cid, { network, scope, signal } = {}) {
      requireState()
      const pin = await pinset.get(cid)
      const placement = explained(cid, pin, {
        seen: pin && scope ? shareOf(pin, scope.prefix, time.passedMs()) : pin,
        candidates: candidates(),
        nameOf: names(),
        awayMs: peer => absences.of(peer),
        delayMs: settings.restoring.delayMs,
        spreadOver: settings.placement.spreadOver,
        factors: { min: settings.pins.replicationMin, max: settings.pins.replicationMax }
      })
      return network && placement.isPinned ? core.networkCheck.annotate(placement, { signal }) : placement
    },
    requested: ({ consistency, signal, reader, scope, ...filter } = {}) =>
      lists.of('requests', { signal, scope, reader }, async () => {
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
    async *checkPins(options) {
      requireState()
      yield* core.copies.checks.check(options)
    },
    events: options => events.all(options),
    repositories: options => repositories.sizes(options),
    collectGarbage: options => {
      events.emit('garbage collection', 'a garbage collection was asked for', { author: options?.author })
      const { which = 'all', signal } = options ?? {}
      const asked = roster.ids.filter(peer => which === 'all' || (peer === self) === (which === 'local'))
      return hooks.balance.watchCollection(repositories.collect(options), asked, { signal })
    },
    async exportState(options = {}) {
      await lists.enter('pins', options)
      if (!(options.allowsUnconfirmed && isCutOff())) requireState()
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
    readBlocks: (wanted, options) => content.blocks.read(wanted, { ...options, isForClient: !options?.isForKubo }),
    findBlocks: (cids, options) => content.blocks.find(cids, options),
    writeBlocks: (blocks, options) => content.blocks.write(blocks, { ...options, purpose: 'restore' }),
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

/**
 * Bugs that are planted on purpose: the simulation is worth as much as it finds of them. `line` is an expression of the product, and `wrong`
 * takes its place (`load.ts`). A bug that the product guards against twice has two rows.
 */
import type { Mutation } from '../sim/mutations.ts'

/** The simulation must find each of these bugs within so many seeds. */
export const seedsMax = 500

export const mutations: readonly Mutation[] = [
  // ---- bugs that flotilla once had ----
  {
    name: 'drops-a-copy-when-others-are-chosen',
    file: 'tracker/desired',
    line: '!isAwaited && copies >= Math.max(1, pin.replicationMin)',
    wrong: 'true'
  },
  {
    name: 'counts-a-listed-pin-as-a-copy',
    file: 'tracker/tracker',
    line: 'await this.#scrubber.verify(pin, options)',
    wrong: 'true'
  },
  {
    name: 'takes-an-unreadable-copy-for-whole',
    file: 'kubo/copy-checker',
    line: "item.fault === 'oversized' ? 'unsupported' : item",
    wrong: "item.fault === 'unreadable' ? { cid: item.cid, links: [] } : item"
  },
  {
    name: 'shows-an-unreadable-copy-as-pinned',
    file: 'kubo/block-faults',
    line: "patterns.find(([, pattern]) => pattern.test(error.message))?.[0] ?? 'unreadable'",
    wrong: 'patterns.find(([, pattern]) => pattern.test(error.message))?.[0]'
  },
  {
    name: 'skips-the-lookup-before-a-raw-pin',
    file: 'tracker/executor',
    line: 'await this.lookups.find(pin.cid, options)',
    wrong:
      "pin.cid.startsWith('bafk') ? { recursive: null, direct: null, askedMs: 0, tookMs: 0 } : await this.lookups.find(pin.cid, options)"
  },
  {
    name: 'pins-again-what-kubo-has',
    file: 'tracker/executor',
    line: 'recursive !== null',
    wrong: 'recursive !== null && !isOurs'
  },
  {
    name: 'unpins-by-an-old-state',
    file: 'tracker/desired',
    line: 'await readBarrier({ signal })',
    wrong: 'null'
  },
  {
    name: 'counts-two-peers-on-one-kubo-twice',
    file: 'tracker/desired',
    line: 'own === null || isShared',
    wrong: 'own === null'
  },
  {
    name: 'expires-by-the-clock-of-the-leader',
    file: 'pins/pins',
    line: 'this.#parts.pinset.expired(nowMs)',
    wrong: 'this.#parts.pinset.expired(this.#parts.clock.wallMs())'
  },
  {
    name: 'expires-by-the-clock-of-the-leader',
    file: 'pins/pins',
    line: 'expired(pin, nowMs)',
    wrong: 'expired(pin, this.#parts.clock.wallMs())'
  },
  {
    name: 'removes-a-later-manual-pin',
    file: 'tracker/executor',
    line: 'present !== null && !isName(name, present)',
    wrong: 'false'
  },
  {
    name: 'renames-a-manual-direct-pin',
    file: 'tracker/executor',
    line: '!isOurs || isRenamed',
    wrong: 'false'
  },
  {
    name: 'collects-what-a-pin-waits-for',
    file: 'space/garbage-collector',
    line: "[...status.peers.values()].some(({ status }) => status === 'pinned')",
    wrong: 'true'
  },
  {
    name: 'removes-a-peer-with-the-only-copy',
    file: 'peers/removal',
    line: 'await this.#awaitCopies(peer, { signal })',
    wrong: 'null'
  },
  {
    name: 'leaves-pins-with-a-removed-peer',
    file: 'peers/removal',
    line: 'allocations.includes(peer)',
    wrong: 'false'
  },
  {
    name: 'leaves-pins-with-a-removed-peer',
    file: 'repair/repair-queue',
    line: 'rules.isMisplaced(group)',
    wrong: 'false'
  },
  {
    name: 'ends-a-wait-without-a-copy',
    file: 'copies/enough-copies',
    line: 'pinned >= wanted',
    wrong: 'pinned >= wanted - 1'
  },
  {
    name: 'answers-status-from-its-records',
    file: 'copies/local-polls',
    line: 'tracker.confirmed(pin, { signal })',
    wrong: 'tracker.status(cid, pin)'
  },
  {
    name: 'never-reads-blocks',
    file: 'tracker/scrub/scrubber',
    line: 'kubo.checker.verdicts(pins, options)',
    wrong: 'pins.map(pin => ({ pin, damage: null }))'
  },
  {
    name: 'lists-the-pins-of-a-snapshot-as-pinned',
    file: 'tracker/tracker',
    line: 'this.#reconciler.fallBehind()',
    wrong: 'null'
  },
  {
    name: 'takes-a-renamed-direct-pin-for-its-own',
    file: 'tracker/executor',
    line: '!isName(ownName, direct)',
    wrong: 'false'
  },
  {
    name: 'imports-an-earlier-expiry',
    file: 'pins/imported-pin',
    line: 'endingNoEarlier(request, old)',
    wrong: 'request'
  },
  {
    name: 'acknowledges-an-upload-by-its-own-state',
    file: 'pins/pins',
    line: 'this.#pin(cid, call)',
    wrong: 'this.#parts.pinset.get(cid).then(known => known ?? this.#pin(cid, call))'
  },
  {
    name: 'reads-the-replaced-pin-before-the-agreement',
    file: 'pins/pins',
    line: 'await this.#resolve(target, options)',
    wrong: 'Object.assign(options, { first: await this.#parts.pinset.get(target) }) && target'
  },
  {
    name: 'reads-the-replaced-pin-before-the-agreement',
    file: 'pins/pins',
    line: 'before && this.#seenAsReplaced(before, call)',
    wrong: 'call.first'
  },
  {
    name: 'forgets-a-copy-whose-operation-ends-in-a-sweep',
    file: 'tracker/reconciler',
    line: 'cids.map(cidBytes)',
    wrong: 'cids.filter(cid => !isBusy(cid)).map(cidBytes)'
  },
  {
    name: 'forgets-a-copy-whose-operation-ends-in-a-sweep',
    file: 'tracker/reconciler',
    line: 'await kubo.hasPin({ cid, mode: change.before.mode }, { signal })',
    wrong: 'false'
  },
  {
    name: 'lets-a-sweep-overtake-a-pin-for-a-collection',
    file: 'tracker/ownership',
    line: 'this.#keeping.push(cid)',
    wrong: '0'
  },
  {
    name: 'lets-a-sweep-overtake-a-pin-for-a-collection',
    file: 'tracker/ownership',
    line: 'this.#own(cid, now, held)',
    wrong: 'now && { ...now, ...held, generation: this.#parts.records.generation }'
  },
  {
    name: 'records-a-direct-pin-for-a-collection-as-recursive',
    file: 'tracker/ownership',
    line: 'this.#own(cid, now, held)',
    wrong: "this.#own(cid, now, { ...held, mode: 'recursive' })"
  },
  {
    name: 'takes-a-manual-pin-for-an-interrupted-one',
    file: 'tracker/executor',
    line: 'this.interrupted.set(cid, true)',
    wrong: 'null'
  },
  {
    name: 'counts-the-clock-of-an-absent-peer',
    file: 'reports/cluster-time',
    line: 'isConnected(peer)',
    wrong: 'true'
  },
  // ---- others ----
  {
    name: 'waits-only-for-a-new-version-that-it-holds',
    file: 'tracker/desired',
    line: 'await oldVersions.successorsOf(cid, options)',
    wrong: '(await oldVersions.successorsOf(cid, options)).filter(this.#parts.isHolder)'
  },
  {
    name: 'loses-a-chain-of-versions-at-a-removed-one',
    file: 'tracker/versions/version-links',
    line: '(await accepts(version))',
    wrong: '((await accepts(version)) || true)'
  },
  {
    name: 'misses-the-updates-in-a-snapshot',
    file: 'tracker/versions/version-links',
    line: 'pins.flatMap(linksOf)',
    wrong: '[]'
  },
  {
    name: 'misses-the-removed-versions-in-a-snapshot',
    file: 'tracker/versions/version-links',
    line: 'pinset.trash.list()',
    wrong: '[]'
  },
  {
    name: 'abandons-a-new-version-after-a-day',
    file: 'tracker/versions/stalled-versions',
    line: 'stalledDaysMax * dayMs',
    wrong: 'dayMs'
  },
  {
    name: 'keeps-an-old-version-for-ever',
    file: 'tracker/versions/old-versions',
    line: 'await stalled.isAbandoned(pin, options)',
    wrong: 'false'
  },
  {
    name: 'takes-one-copy-for-the-minimum',
    file: 'tracker/desired',
    line: '!isAwaited && copies >= Math.max(1, pin.replicationMin)',
    wrong: 'copies >= 1'
  },
  {
    name: 'counts-a-holder-that-says-no',
    file: 'tracker/desired',
    line: 'this.#parts.confirm(peer, pin, options)',
    wrong: 'this.#parts.confirm(peer, pin, options).then(id => id ?? peer)'
  },
  {
    name: 'takes-an-unknown-error-for-no-pin',
    file: 'kubo/kubo',
    line: "text.includes('is not pinned\"')",
    wrong: 'true'
  },
  {
    name: 'takes-a-failed-pin-for-done',
    file: 'kubo/kubo',
    line: 'await isDone?.()',
    wrong: 'true'
  },
  {
    name: 'takes-a-failed-batch-for-pinned',
    file: 'tracker/pin-batches',
    line: 'settle(isPinned)',
    wrong: 'settle(true)'
  },
  {
    name: 'gives-a-whole-set-the-outcome-of-its-first-root',
    file: 'pins/shared-entries',
    line: 'areDone.splice(0, item.changes.length)',
    wrong: 'areDone.slice(0, item.changes.length)'
  },
  {
    name: 'takes-a-direct-pin-for-recursive',
    file: 'tracker/executor',
    line: "direct !== null && pin.mode === 'direct'",
    wrong: 'direct !== null'
  },
  {
    name: 'takes-over-manual-pins',
    file: 'tracker/executor',
    line: 'record?.isOurs || this.#settings.takesOver',
    wrong: 'true'
  },
  {
    name: 'unpins-what-it-has-not-pinned',
    file: 'tracker/executor',
    line: '!before.isOurs',
    wrong: 'false'
  },
  {
    name: 'lists-an-unapplied-pin-as-pinned',
    file: 'copies/view',
    line: 'version > this.applied',
    wrong: 'false'
  },
  {
    name: 'lists-a-backlog-as-pinned',
    file: 'copies/local-copies',
    line: 'fits && !hadBacklog && !tracker.hasBacklog',
    wrong: 'true'
  },
  {
    name: 'never-retries-a-failed-pin',
    file: 'tracker/scheduler',
    line: 'state.retryAtMs <= nowMs',
    wrong: 'false'
  },
  {
    name: 'never-repairs-lost-blocks',
    file: 'tracker/executor',
    line: 'before?.isDamaged && isDamage(before.errorCode)',
    wrong: 'false'
  },
  {
    name: 'stays-paused-when-kubo-is-back',
    file: 'tracker/tracker',
    line: 'queue.resume()',
    wrong: 'wasAway || queue.resume()'
  },
  {
    name: 'pins-before-it-has-written-the-record',
    file: 'tracker/executor',
    line: 'await this.#write(attempt, record, after)',
    wrong: 'null'
  },
  {
    name: 'never-connects-the-kubos-again',
    file: 'kubo/neighbours',
    line: 'retryAtMs <= nowMs',
    wrong: 'retryAtMs <= nowMs && nowMs < 5_000'
  },
  // ---- holds ----
  {
    name: 'removes-a-held-copy',
    file: 'tracker/desired',
    line: '(await pinset.trash.held(cid)).length > 0',
    wrong: 'false'
  },
  {
    name: 'misses-a-hold-that-it-has-not-applied',
    file: 'tracker/desired',
    line: 'agreed === undefined || agreed.isHeld',
    wrong: 'agreed === undefined'
  },
  {
    name: 'keeps-a-released-copy-until-the-next-sweep',
    file: 'tracker/desired',
    line: 'tracker.review(cidOfRow(before))',
    wrong: 'null'
  },
  {
    name: 'never-releases-a-held-copy',
    file: 'tracker/reconciler',
    line: 'pin === undefined && isInHold',
    wrong: 'pin === undefined'
  },
  {
    name: 'counts-a-held-copy-as-pinned',
    file: 'tracker/records',
    line: 'this.held += step',
    wrong: 'this.pinned += step'
  },
  {
    name: 'removes-a-peer-with-the-only-held-copy',
    file: 'peers/removal',
    line: 'await this.#requireHeldCopies(peer, { signal })',
    wrong: 'null'
  },
  {
    name: 'takes-a-root-for-the-restored-content',
    file: 'features/trash/restored-content',
    line: 'await this.#missing(pin, { signal })',
    wrong: "await this.#missing({ ...pin, mode: 'direct' }, { signal })"
  },
  {
    name: 'takes-silence-for-gone-content',
    file: 'features/trash/restored-content',
    line: "findings[at] === 'no'",
    wrong: "findings[at] !== 'yes'"
  },
  {
    name: 'leaves-restored-content-without-a-pin',
    file: 'features/trash/restored-content',
    line: 'await tracker.keep(pin, options)',
    wrong: 'null'
  },
  {
    name: 'shows-a-damaged-restored-copy-as-pinned',
    file: 'features/trash/restored-content',
    line: 'await isRecorded(pin.cid)',
    wrong: 'false'
  },
  {
    name: 'prefetches-below-a-direct-pin',
    file: 'tracker/tracker',
    line: "operation?.pin?.mode === 'recursive'",
    wrong: 'operation?.pin'
  },
  {
    name: 'goes-on-prefetching-after-an-unpin',
    file: 'tracker/executor',
    line: 'prefetcher.beside(pin.cid, { size, signal })',
    wrong: '{ ...prefetcher.beside(pin.cid, { size }), [Symbol.dispose]() {} }'
  },
  {
    name: 'goes-on-streaming-after-an-unpin',
    file: 'tracker/prefetch/prefetcher',
    line: '{ members, kubo, localBlocks, pin, shape, onBlock, mayGoOn, clock, signal }',
    wrong: '{ members, kubo, localBlocks, pin, shape, onBlock, mayGoOn, clock, signal: new AbortController().signal }'
  },
  {
    name: 'replaces-the-holder-before-the-copy-is-made',
    file: 'features/balance/balancer',
    line: '[[before, move.to]]',
    wrong: '[[{ ...before, allocations: before.allocations.filter(id => id !== move.from) }, move.to]]'
  },
  {
    name: 'ends-a-move-whose-fetch-was-interrupted',
    file: 'features/balance/balancer',
    line: "(await view.copy(move.to, pin, { signal })).status === 'pinned'",
    wrong: 'true'
  },
  {
    name: 'takes-garbage-for-pins',
    profile: 'balances',
    file: 'features/balance/pinned-space',
    line: 'Math.min(1, bytes / Math.max(1, this.#contentBytes))',
    wrong: '1'
  },
  {
    name: 'takes-held-content-for-pins',
    profile: 'balances',
    file: 'features/balance/pinned-space',
    line: 'repoBytes - held.bytes',
    wrong: 'repoBytes'
  },
  {
    name: 'balances-again-after-a-stop',
    profile: 'balances',
    file: 'features/balance/balance-record',
    line: "this.row?.state === 'stopped'",
    wrong: 'false'
  },
  {
    name: 'balances-during-a-maintenance',
    profile: 'balances',
    file: 'features/balance/auto-balancer',
    line: 'state?.isInMaintenance',
    wrong: 'false'
  },
  {
    name: 'moves-a-pin-that-is-still-being-fetched',
    profile: 'balances',
    file: 'features/balance/balancer',
    line: "copies.every(({ status }) => status === 'pinned')",
    wrong: 'true'
  },
  {
    name: 'lets-a-large-disk-block-the-others',
    profile: 'balances',
    file: 'features/balance/balance-planner',
    line: 'withoutStuckDisks(disks, sample, rules)',
    wrong: 'disks'
  },
  {
    name: 'waits-for-a-member-whose-kubo-is-down',
    file: 'reports/report',
    line: 'report?.kuboGoneMs == null',
    wrong: 'true'
  },
  {
    name: 'waits-for-a-member-that-collects-garbage',
    file: 'tracker/fetch-monitor',
    line: 'this.#blockedProbes >= blockedProbesMin',
    wrong: 'false'
  },
  {
    name: 'fails-a-pin-for-one-full-disk',
    file: 'copies/enough-copies',
    line: 'isFaultOfKubo(copy.errorCode)',
    wrong: 'false'
  },
  {
    name: 'leaves-a-new-pin-with-a-sick-holder',
    file: 'repair/sick-holders',
    line: 'sick.filter(({ id }) => this.#sickBefore.has(id))',
    wrong: '[]'
  },
  {
    name: 'leaves-a-failing-copy-where-it-is',
    file: 'repair/failing-copies',
    line: 'intact > 0 || isMoving',
    wrong: 'false'
  },
  {
    name: 'moves-dead-content',
    file: 'repair/failing-copies',
    line: 'intact > 0 || isMoving',
    wrong: 'true'
  },
  {
    name: 'forgets-a-broken-kubo-at-a-restart',
    file: 'tracker/kubo-failures',
    line: 'Buffer.from(error)',
    wrong: 'Buffer.of()'
  },
  {
    name: 'writes-without-evicting-the-key-cache',
    file: 'kubo/block-replacer',
    line: 'await this.#evictKeys()',
    wrong: 'undefined'
  },
  {
    name: 'trusts-a-write-without-reading-it-back',
    file: 'kubo/block-replacer',
    line: '(await this.#put(job)) && (await this.#isStillBad(job))',
    wrong: '(await this.#put(job)) && (job.failure = null) !== null'
  },
  {
    name: 'repairs-from-the-first-member-that-answers',
    file: 'tracker/scrub/block-repairer',
    line: 'members.readBlocks(asked, { ahead: 0, first: undefined, isUnverified: false, signal })',
    wrong: 'members.readBlocks(asked, { ahead: 0, first: undefined, isUnverified: true, signal })'
  },
  {
    name: 'never-looks-below-a-replaced-block',
    file: 'tracker/scrub/block-repairer',
    line: 'replaced.add(cid)',
    wrong: 'undefined'
  },
  {
    name: 'takes-a-failed-repair-for-done',
    file: 'tracker/scrub/block-repairer',
    line: 'stuck[0] !== undefined',
    wrong: "stuck[0]?.fault === 'absent'"
  },
  {
    name: 'keeps-quiet-about-a-bad-block-in-a-transfer',
    file: 'content/block-transfer',
    line: 'this.#parts.reportDamage(id, blocks)',
    wrong: 'undefined'
  },
  {
    name: 'restores-a-corrupt-block-by-an-import',
    file: 'content/kubo-blocks',
    line: 'this.#toReplace.get(cid)',
    wrong: 'false'
  },
  {
    name: 'is-ready-before-it-has-the-copies-of-its-former-self',
    file: 'peers/replacement',
    line: 'this.#parts.beginRefill()',
    wrong: 'undefined',
    profile: 'replacements'
  },
  {
    name: 'forgets-its-refill-at-a-restart',
    file: 'copies/refill',
    line: 'this.#parts.store.get(storeKey)',
    wrong: 'undefined',
    profile: 'replacements'
  },
  {
    name: 'takes-a-listed-pin-for-its-blocks',
    file: 'tracker/scrub/loss-check',
    line: 'size === null',
    wrong: 'false',
    profile: 'replacements'
  },
  {
    name: 'waits-for-a-pin-that-nobody-has',
    file: 'copies/awaited-pins',
    line: 'otherCopies > 0',
    wrong: 'true',
    profile: 'replacements'
  },
  {
    name: 'keeps-a-replaced-folder-out',
    file: 'peers/replacement',
    line: 'invitations.noteReplaced(former, { signal })',
    wrong: 'undefined',
    profile: 'replacements'
  },
  {
    name: 'checks-a-copy-without-hashing',
    file: 'kubo/copy-checker',
    line: "found.kind === 'damaged'",
    wrong: 'false'
  },
  {
    name: 'collects-an-upload-before-its-pin',
    file: 'space/leases',
    line: 'grace.onUnknownStored(owner)',
    wrong: 'undefined',
    profile: 'space'
  },
  {
    name: 'repairs-until-the-disks-are-full',
    file: 'placement/room',
    line: '(roomUntil(stopsAt, member) ?? 0) > bytesAt(member.id, copy)',
    wrong: 'true',
    profile: 'space'
  },
  {
    name: 'collects-the-old-version-of-an-arriving-pin',
    file: 'features/auto-gc/grace-retention',
    line: 'isInDoubt && !hasArrived(pin)',
    wrong: 'false',
    profile: 'collections'
  },
  {
    name: 'gives-an-upload-no-grace-period',
    file: 'features/auto-gc/grace-rule',
    line: 'until >= searchedAt',
    wrong: 'false',
    profile: 'collections'
  },
  {
    name: 'forgets-its-removals-at-a-restart',
    file: 'space/grace-periods',
    line: 'this.#tables.removed.addUnknown(nowMs())',
    wrong: 'undefined',
    profile: 'collections'
  },
  {
    name: 'keeps-blocks-for-a-dead-pin',
    file: 'features/auto-gc/grace-retention',
    line: 'arriving.idleMs(pin, status)',
    wrong: '0',
    profile: 'collections'
  },
  {
    name: 'collects-below-the-nodes-of-other-members',
    file: 'features/auto-gc/grace-retention',
    line: 'await this.#needed.addBelowGaps(options)',
    wrong: 'undefined',
    profile: 'collections'
  },
  {
    name: 'leaves-its-list-pinned-after-a-kill',
    file: 'features/auto-gc/kept-lists',
    line: 'await this.#parts.store.get(row)',
    wrong: 'undefined',
    profile: 'collections'
  }
]

export const mutationNames: readonly string[] = [...new Set(mutations.map(({ name }) => name))]

export function profileOf(mutation: string): string | undefined {
  return mutations.find(({ name }) => name === mutation)?.profile
}

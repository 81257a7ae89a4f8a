import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { GarbageCollector, type Retention } from '../../../cluster/space/garbage-collector.ts'
import type { PinChange } from '../../../cluster/state/draft.ts'
import type { LocalStatus } from '../../../cluster/tracker/tracker-api.ts'
import { isFault, refused } from '../../../src/errors.ts'
import { Listeners } from '../../../src/runtime/listeners.ts'
import type { Cid, Pin, PinStatus } from '../../../src/types.ts'
import { inline } from '../../support/cids.ts'
import { examplePin } from '../../support/pins.ts'
import { collect } from '../../support/stream.ts'

const [there, loose, own, nowhere, late] = ['there', 'loose', 'own', 'nowhere', 'late'].map(inline) as [Cid, Cid, Cid, Cid, Cid]
const duringDrain = inline('during the drain')

interface WorldOptions {
  /** Kubo has them without pins. */
  readonly whole: readonly Cid[]
  /** Kubo has their roots. */
  readonly parts?: readonly Cid[]
  readonly lost?: readonly Cid[]
  /** Why Kubo pins nothing. */
  readonly refusal?: Error
  /** Whether another pin is agreed during each list of statuses. */
  readonly isBusy?: boolean
  /** Queued unpins, of which Kubo completes one a second. */
  readonly unpins?: number
  /** Whether clients unpin faster than that. */
  readonly isUnpinning?: boolean
  readonly kuboGoneMs?: number | null
  /** What becomes of the own pin while the collection waits for the tracker, which never pins it. */
  readonly fate?: 'removed' | 'moved'
}

function world({
  whole,
  parts = [],
  lost = [],
  refusal,
  isBusy = false,
  unpins = 0,
  isUnpinning = false,
  kuboGoneMs = null,
  fate
}: WorldOptions) {
  const calls: string[] = []
  const agreed = new Set([there, loose, own, ...lost])
  const listeners = new Listeners<[readonly PinChange[]]>()
  const change = (changes: readonly PinChange[]): void => listeners.notify(changes)
  let hasMoved = false
  let isFirst = true
  let sleptMs = 0
  const unpinning = () => unpins - Math.floor(sleptMs / 1_000)
  const queued = () => [
    ...Array.from({ length: unpinning() }, (_, number) => inline(`unpin ${number}`)),
    ...Array.from({ length: isUnpinning ? sleptMs / 100 : 0 }, (_, number) => inline(`later ${number}`))
  ]
  const statusOf = (cid: Cid) =>
    ({ cid, peers: new Map([['other', { status: cid === there ? 'pinned' : 'pin_queued' }]]) }) as unknown as PinStatus
  const collection = new GarbageCollector({
    guard: {
      requireNoLongFetch: async () => {},
      announce: () => new DisposableStack(),
      async drainUploads() {
        if (whole.includes(duringDrain)) {
          agreed.add(duringDrain)
          change([{ cid: duringDrain, before: undefined, after: {} } as unknown as PinChange])
        }
        return new DisposableStack()
      },
      holdLeases: () => new DisposableStack(),
      requireNoLease: async () => {},
      admit: async () => new DisposableStack()
    },
    suspendAutomatic: async () => new DisposableStack(),
    spareBlock: { is: () => false, removeIfDiskIsFull: async () => {}, renew() {} },
    informer: { refresh: async () => {}, reportSection: { freeBytes: null } },
    clock: {
      every: () => new DisposableStack(),
      async sleep(ms) {
        sleptMs += ms
      }
    },
    isUndecodable: async () => false,
    kubo: {
      hasPin: async () => false,
      isCollecting: async () => false,
      missing: async ({ cid, mode }) => {
        if (whole.includes(cid) || (mode === 'direct' && parts.includes(cid))) return null
        return { code: 'bad_block', text: 'block x is missing' }
      },
      async *collect() {
        calls.push(unpinning() === 0 ? 'collect' : `collect before ${unpinning()} unpins`)
        yield { cid: null, error: '' }
      }
    },
    tracker: {
      kuboGoneMs,
      counts: () => ({ queued: 0, pinning: 0, failed: 0, pinned: 0, lost: 0, unpinning: queued().length }),
      operations: () => queued().map(cid => [cid, { status: 'unpin_queued' } as LocalStatus] as const),
      keep: async ({ cid }) => {
        if (refusal) throw refusal
        calls.push(`keep ${cid}`)
      },
      recover: async ({ cid } = {}) => calls.push(`recover ${cid}`),
      prioritize: () => ({ [Symbol.dispose]: () => {} }),
      async hasPin() {
        if (fate === undefined) return true
        void setImmediate().then(() => {
          if (fate === 'removed') agreed.delete(own)
          else hasMoved = true
          change([{ cid: own } as PinChange])
        })
        return false
      }
    },
    pinset: {
      get: async cid => (agreed.has(cid) ? ({ ...examplePin, cid } as Pin) : undefined),
      onChange: listener => listeners.add(listener)
    },
    statuses: {
      async *many({ cids = [...agreed] } = {}) {
        for (const cid of cids) {
          yield statusOf(cid)
          // The next status takes longer than to check this pin.
          await setImmediate()
        }
        if (isBusy) change([{ cid: inline(`busy ${calls.length}`), before: undefined, after: {} } as unknown as PinChange])
        if (!isFirst) return
        isFirst = false
        // Behind the walk.
        agreed.add(late)
        change([{ cid: late, before: undefined, after: {} } as unknown as PinChange])
      }
    },
    isLostCopy: async cid => lost.includes(cid),
    isOurs: ({ cid }) => cid === own && !hasMoved,
    readBarrier: async () => void calls.push('read')
  })
  return { collection, calls }
}

test('before Kubo collects, it pins what pins wait for, also one that is agreed meanwhile, and nothing that others have', async () => {
  const { collection, calls } = world({ whole: [there, loose, own, late] })
  await collect(collection.collect())
  assert.deepEqual(calls, ['read', `keep ${loose}`, `recover ${own}`, `keep ${late}`, 'collect'])
})

test('a pin that is agreed while the collection waits for uploads keeps its content too', async () => {
  const { collection, calls } = world({ whole: [duringDrain] })
  await collect(collection.collect())
  assert.deepEqual(calls, ['read', `keep ${duringDrain}`, 'collect'])
})

test('what is not whole here holds up no collection, unless it is what is left of a pin that no peer has whole', async () => {
  const without = world({ whole: [], lost: [nowhere] })
  await collect(without.collection.collect())
  assert.deepEqual(without.calls, ['read', 'collect'])
  const left = world({ whole: [], parts: [loose, nowhere], lost: [nowhere] })
  await assert.rejects(collect(left.collection.collect()), error => isFault(error, 'refused') && error.message.includes(nowhere))
  assert.deepEqual(left.calls, ['read'])
})

test('nothing is collected if Kubo cannot pin what a pin waits for, as on a full disk, however long the list of pins goes on', async () => {
  const refusal = new Error('no space left on device')
  const { collection, calls } = world({ whole: [loose], refusal })
  await assert.rejects(collect(collection.collect()), refusal)
  assert.deepEqual(calls, ['read'])
})

test('a collection waits for the tracker only while the pin exists, and this peer is its holder', async () => {
  const [removed, moved] = [world({ whole: [own], fate: 'removed' }), world({ whole: [own], fate: 'moved' })]
  for (const { collection } of [removed, moved]) await collect(collection.collect())
  assert.deepEqual(removed.calls, ['read', `recover ${own}`, 'collect'])
  assert.deepEqual(moved.calls, ['read', `recover ${own}`, `keep ${own}`, 'collect'])
})

test('neither the rest of a lost pin nor a pin that Kubo refuses stops a collection whose retention keeps their blocks', async () => {
  const { collection, calls } = world({ whole: [loose], refusal: refused('no'), parts: [nowhere], lost: [nowhere] })
  const kept = new Set<Cid>()
  const retention: Retention = {
    keptBlocks: 0,
    onSearch() {},
    onIncomplete: async ({ cid }) => void kept.add(cid),
    onWhole: async ({ cid }) => void kept.add(cid),
    prepare: async () => {},
    finish: async () => {}
  }
  await collect(collection.collect({ retention }))
  assert.deepEqual([kept.has(loose), kept.has(nowhere), calls.at(-1)], [true, true, 'collect'])
})

test('Kubo collects although pins are agreed all the time', async () => {
  const { collection, calls } = world({ whole: [loose, late], isBusy: true })
  await collect(collection.collect())
  assert.deepEqual(calls, ['read', `keep ${loose}`, `keep ${late}`, 'collect'])
})

test('a collection waits up to 30 s for the unpins from before the call, unless Kubo is down, and counts those that are left', async () => {
  const outcome = async (options: Partial<WorldOptions>) => {
    const { collection, calls } = world({ whole: [], ...options })
    const items = await collect(collection.collect())
    return [calls.at(-1), items.at(-1)?.error]
  }
  assert.deepEqual(await outcome({ unpins: 20 }), ['collect', ''])
  assert.deepEqual(await outcome({ unpins: 20, isUnpinning: true }), ['collect', ''])
  assert.deepEqual(await outcome({ unpins: 100 }), [
    'collect before 70 unpins',
    'the collection began with 70 unpins still pending: run it again to free the rest'
  ])
  assert.equal((await outcome({ unpins: 20, kuboGoneMs: 0 }))[0], 'collect before 20 unpins')
})

import assert from 'node:assert/strict'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Activity } from '../../../cluster/health/activity.ts'
import type { PinChange } from '../../../cluster/state/draft.ts'
import { openLog } from '../../../src/runtime/log.ts'
import { runWorker } from '../../../src/runtime/worker.ts'
import type { PeerId } from '../../../src/types.ts'
import { ManualClock } from '../../support/manual-clock.ts'
import { MemoryNetwork } from '../../support/memory-rpc.ts'
import { examplePin } from '../../support/pins.ts'

const log = openLog({ level: 'silent', name: 'test' })
const ids = ['a', 'b'] as [PeerId, PeerId]
const day = 86_400_000
const nowMs = 20_000 * day

/** A peer that counts, until it is disposed. */
class Counting implements AsyncDisposable {
  arrived = 0
  readonly activity: Activity
  #listener: (changes: readonly PinChange[]) => void = () => {}
  readonly #subscribed = Promise.withResolvers<void>()
  readonly #clock = new ManualClock({ wallMs: nowMs })
  readonly #stop = new AbortController()
  #running: Promise<void> = Promise.resolve()

  constructor(network: MemoryNetwork, id: PeerId, folder: string) {
    const rpc = network.open(id)
    rpc.setMembers(ids.map(id => ({ id })))
    this.activity = new Activity({
      rpc,
      members: () => ids,
      pinset: {
        onChange: listener => {
          this.#listener = listener
          this.#subscribed.resolve()
          return { [Symbol.dispose]() {} }
        }
      },
      arrived: () => this.arrived,
      folder,
      clock: this.#clock,
      log
    })
    this.activity.start()
  }

  async run(): Promise<void> {
    this.#running = runWorker(this.activity.worker, { clock: this.#clock, signal: this.#stop.signal }).catch(() => {})
    await this.#subscribed.promise
  }

  /** @param ago when each pin was asked for */
  add(...ago: readonly number[]): void {
    this.#listener(ago.map(ms => ({ before: undefined, after: { ...examplePin, timestamp: nowMs - ms } }) as unknown as PinChange))
    this.#listener([{ before: examplePin, after: examplePin } as unknown as PinChange])
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#stop.abort(new Error('over'))
    await this.#running
  }
}

test('new pins count once and copies add up, also after restarts, and while a peer is away', async () => {
  const folders = (await Promise.all(ids.map(() => mkdtemp(join(tmpdir(), 'flotilla-activity-'))))) as [string, string]
  const network = new MemoryNetwork()
  try {
    await using a = new Counting(network, ids[0], folders[0])
    await a.run()
    {
      await using b = new Counting(network, ids[1], folders[1])
      await b.run()
      // The second peer was down while two pins came. One was imported from long ago.
      a.add(0, 0, 3_600_000, 9 * day)
      b.add(0, 9 * day)
      a.arrived = 4
      b.arrived = 3
      const slots = await b.activity.all()
      assert.equal(slots.length, 144)
      assert.deepEqual(slots.at(-1), { start: nowMs, pins: 3, copies: 7 })
      assert.deepEqual(slots.at(-7), { start: nowMs - 3_600_000, pins: 1, copies: 0 })
      await a.activity.all()
    }
    network.close(ids[1])
    assert.equal((await a.activity.all()).at(-1)?.copies, 7, 'the last response of a peer is used while it is unreachable')
    await using again = new Counting(network, ids[1], folders[1])
    await again.run()
    again.arrived = 1
    assert.equal((await a.activity.all()).at(-1)?.copies, 8)
    await writeFile(join(folders[0], 'activity.json'), 'no json')
    await using damaged = new Counting(new MemoryNetwork(), ids[0], folders[0])
    await damaged.run()
    assert.equal((await damaged.activity.all()).at(-1)?.copies, 0)
  } finally {
    await Promise.all(folders.map(folder => rm(folder, { recursive: true })))
  }
})

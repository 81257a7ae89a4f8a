/**
 * `findability-answers.json` has the answers of Kubo 0.43.1 to `provide/stat` and `swarm/addrs/autonat`, recorded in a DHT of a few nodes
 * with public addresses inside a network namespace. Backlogs that take hours to build up are those answers with other numbers.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { findabilityNotes, unfindableKubo } from '../../../cluster/health/problems/findability-problems.ts'
import { Findability } from '../../../cluster/reports/findability.ts'
import type { Report } from '../../../cluster/reports/report.ts'
import type { PeerHealth, PeerId } from '../../../src/types.ts'
import { FakeKubo } from '../../support/fake-kubo.ts'

// biome-ignore lint/suspicious/noExplicitAny: Kubo's JSON, in which the tests change single numbers
type Answers = { stat: any; autonat: any }
const recorded = JSON.parse(readFileSync(new URL('findability-answers.json', import.meta.url), 'utf8'))
const peer = { id: 'a' as PeerId, name: 'tern', kuboError: '' } as PeerHealth
const [minuteMs, hourNs] = [60_000, 3.6e12]

interface Scenario {
  readonly hasGateway?: boolean
  readonly pinned?: number
  readonly version?: string
}

/** A peer that polls a Kubo with recorded answers. */
async function watched({ hasGateway = true, pinned = 1_000, version = '0.43.1' }: Scenario = {}) {
  const fake = await FakeKubo.start()
  fake.version = version
  const kubo = fake.client()
  let [nowMs, startMs] = [0, 0]
  const findability = new Findability(
    { kubo, pinned: () => pinned, clock: { monotonicMs: () => nowMs }, onChange: () => {} },
    { hasGateway }
  )
  const report = () => ({ findability: findability.reportSection }) as Report
  return {
    fake,
    notes: () => findabilityNotes([peer], report),
    restart: () => void (startMs = nowMs + 9 * minuteMs),
    /** Polls every ten minutes. @param change gets the answers and the number of the poll @returns the problems afterwards */
    async poll(polls: number, name: string, change: (answers: Answers, at: number) => void = () => {}) {
      for (let at = 0; at < polls; at++) {
        nowMs += findability.worker.intervalMs
        const answers: Answers = structuredClone(recorded[name] ?? assert.fail(name))
        if (answers.stat.Sweep) answers.stat.Sweep.timing.uptime = (nowMs - startMs) * 1e6
        change(answers, at)
        const { stat, autonat } = answers
        fake.faults.set(
          'provide/stat',
          stat.Message ? { type: 'error', message: stat.Message } : { type: 'body', text: JSON.stringify(stat) }
        )
        fake.faults.set('swarm/addrs/autonat', { type: 'body', text: JSON.stringify(autonat) })
        await findability.worker.work(new AbortController().signal)
      }
      return [unfindableKubo(peer, report())].flat().map(({ code, sentences }) => `${code} ${sentences}`)
    },
    async [Symbol.asyncDispose]() {
      await kubo[Symbol.asyncDispose]()
      await fake.stop()
    }
  }
}

/** A million CIDs in the public DHT, which Kubo renews on time. */
function asLarge({ stat: { Sweep } }: Answers, at: number) {
  Object.assign(Sweep.schedule, { keys: 1_000_000, regions: 3_000 })
  Sweep.timing.reprovides_interval = 22 * hourNs
  Sweep.operations.past.keys_provided = 7_500 * at
  return Sweep
}

test('a Kubo that is found, is private, announces nothing or has just started is no problem', async () => {
  for (const name of ['public', 'legacy', 'just-started', 'test-profile', 'routing-none', 'providing-off']) {
    await using kubo = await watched()
    assert.deepEqual([...(await kubo.poll(6, name)), ...kubo.notes()], [], name)
    assert.deepEqual(await kubo.poll(6, name), [], name)
    // A note says so if it is still outside the DHT after an hour.
    assert.match(kubo.notes().join(), ['just-started', 'test-profile'].includes(name) ? /has never reached the DHT/ : /^$/, name)
  }
  await using kubo = await watched()
  assert.deepEqual(await kubo.poll(12, 'public', asLarge), [])
})

test('a closed swarm port is a problem after an hour, and ends with the first successful dial', async () => {
  await using kubo = await watched()
  assert.deepEqual(await kubo.poll(6, 'firewalled', asLarge), [])
  const problems = await kubo.poll(1, 'firewalled', answers => asLarge(answers, 6))
  assert.match(
    problems.join('\n'),
    /^kubo-not-dialable tern: nodes on the internet cannot dial its Kubo.* Open or forward its swarm port.*, and restart Kubo, which may not test it.*$/
  )
  assert.deepEqual(kubo.notes(), [])
  assert.deepEqual(await kubo.poll(1, 'public'), [])
})

test('it is only a note on a peer without a gateway, and nothing without pins or announcements', async () => {
  await using plain = await watched({ hasGateway: false })
  assert.deepEqual(await plain.poll(7, 'firewalled', asLarge), [])
  assert.match(plain.notes().join(), /^Nodes on the internet cannot dial the Kubo of tern/)
  await using empty = await watched({ pinned: 0 })
  assert.deepEqual(await empty.poll(7, 'firewalled', asLarge), [])
  await using silent = await watched()
  assert.deepEqual(await silent.poll(7, 'firewalled', answers => Object.assign(answers, { stat: recorded['providing-off'].stat })), [])
})

test('an address that is not tested yet, or one that can be dialled, is no evidence', async () => {
  for (const list of ['unknown', 'reachable']) {
    await using kubo = await watched()
    const withAddress = ({ autonat }: Answers) => Object.assign(autonat, { [list]: ['/ip6/2001:db8::1/tcp/4001'] })
    assert.deepEqual(await kubo.poll(7, 'firewalled', (answers, at) => asLarge(answers, at) && withAddress(answers)), [])
  }
})

test('a Kubo that has lost the DHT is a problem, also while it still calls itself online; a restart begins a new hour', async () => {
  await using kubo = await watched()
  assert.deepEqual(await kubo.poll(3, 'disconnected'), [])
  assert.match((await kubo.poll(4, 'offline')).join(), /^kubo-cannot-announce tern: its Kubo has not reached the DHT/)
  kubo.restart()
  assert.deepEqual(await kubo.poll(6, 'disconnected'), [])
  await using stale = await watched()
  assert.match((await stale.poll(7, 'servers-killed')).join(), /^kubo-cannot-announce/)
  assert.deepEqual(await stale.poll(1, 'providing-off'), [], 'it ends with Provide.Enabled off')
})

test('renewals that are hours late are a problem, unless Kubo is catching up', async () => {
  const withDue = (due: (at: number) => number) => (answers: Answers, at: number) => {
    asLarge(answers, at).workers.queued_periodic = due(at)
  }
  await using late = await watched()
  assert.match(
    (
      await late.poll(
        7,
        'public',
        withDue(at => 540 + 10 * at)
      )
    ).join(),
    /^kubo-announces-late .*renewals are 4 hours late.*MaxWorkers/
  )
  await using catching = await watched()
  assert.deepEqual(
    await catching.poll(
      7,
      'public',
      withDue(at => 2_000 - 100 * at)
    ),
    []
  )
  await using slightly = await watched()
  assert.deepEqual(
    await slightly.poll(
      7,
      'public',
      withDue(at => 20 + at)
    ),
    []
  )
})

test('a queue of new CIDs is a problem only if it takes more than an hour', async () => {
  const withQueue = (cids: number) => (answers: Answers, at: number) => {
    asLarge(answers, at).queues.pending_key_provides = cids
  }
  await using long = await watched()
  assert.match((await long.poll(7, 'public', withQueue(900_000))).join(), /900000 new CIDs wait, of which it announces 45000 an hour/)
  assert.deepEqual(await long.poll(1, 'public', withQueue(0)), [], 'it ends with the queue')
  await using short = await watched()
  assert.deepEqual(await short.poll(7, 'public', withQueue(40_000)), [])
})

test('the legacy provider is a problem if its pace cannot cover the pins in 48 hours, also in the format of Kubo 0.37', async () => {
  const slow = ({ stat }: Answers) => Object.assign(stat.Legacy, { AvgReprovideDuration: 10e9 })
  await using few = await watched({ pinned: 17_000 })
  assert.deepEqual(await few.poll(7, 'legacy', slow), [])
  await using many = await watched({ pinned: 36_000, version: '0.37.0' })
  const problems = await many.poll(7, 'legacy', answers => Object.assign(answers, { stat: slow(answers) }))
  assert.match(problems.join(), /^kubo-announces-late tern: its Kubo needs at least 100 hours.*SweepEnabled/)
  assert.equal(many.fake.count('swarm/addrs/autonat'), 0)
})

test('a Kubo without these commands is not asked, and an answer in another format is no evidence', async () => {
  await using old = await watched({ version: '0.36.0' })
  assert.deepEqual(await old.poll(7, 'offline'), [])
  assert.equal(old.fake.count('provide/stat'), 0)
  await using later = await watched()
  assert.deepEqual(await later.poll(7, 'offline', ({ stat }) => delete stat.Sweep.queues), [])
})

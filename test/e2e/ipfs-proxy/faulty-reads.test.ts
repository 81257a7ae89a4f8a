/**
 * Random reads at a member that holds nothing, while the holder that answers fails at a random byte. Each must get the answer of a lone Kubo
 * that has the content. `TEST_SEED=2 TEST_RUNS_FACTOR=10` makes 500 rounds.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../sim/random.ts'
import { checkDuration, inputCount, runsFactor, testSeed } from '../../support/long-run.ts'
import { type Fault, faults, ReadCluster } from './faulty-reads/cluster.ts'
import { mark } from './faulty-reads/kubo-link.ts'
import { drawRead, essenceOf, post } from './faulty-reads/reads.ts'

// Covers: proxy/kubo/reads, proxy/kubo/failover, cluster/content, cluster/features/block-index

const rounds = inputCount({ gate: 20, long: 50 }) * runsFactor
/** The cluster is idle for so many rounds, and then busy for as many. */
const roundsOfPhase = 10
/** Only ends a read that hangs. */
const hangMs = 90_000
const timeoutMs = 2_000

test(`${rounds} reads get Kubo's answer, although a holder fails`, { timeout: 600_000 * runsFactor }, async context => {
  const random = new Random(testSeed())
  await using cluster = await ReadCluster.open()
  const struck = new Map<Fault, number>()
  const findings: string[] = []
  for (let round = 0; round < rounds; round++) {
    const isBusy = Math.floor(round / roundsOfPhase) % 2 === 1
    await cluster.setBusy(isBusy)
    const fault = faults[round % faults.length] ?? assert.fail()
    const { what, hasStruck, finding } = await playRound(cluster, fault, random.fork())
    if (hasStruck) struck.set(fault, (struck.get(fault) ?? 0) + 1)
    if (finding !== undefined) findings.push(`round ${round}, ${isBusy ? 'busy' : 'idle'}, ${what}: ${finding}`)
  }
  context.diagnostic(`${findings.length} findings. Struck: ${[...struck].map(([fault, count]) => `${count} × ${fault}`).join(', ')}`)
  assert.deepEqual(findings, [])
  assert.deepEqual(new Set(struck.keys()), new Set(faults))
})

async function playRound(cluster: ReadCluster, fault: Fault, random: Random) {
  // A pin with one holder would stay damaged.
  const pin = random.any(cluster.pins.filter(({ holders }) => fault !== 'bad block' || holders.length > 1)) ?? assert.fail()
  const read = drawRead(random, pin.cid)
  const expected = await post(`${cluster.referenceUrl}/${read}`, AbortSignal.timeout(hangMs))
  const isLost = pin.holders.length === 1 && fault.endsWith('Kubo')
  const timeout = isLost ? `&timeout=${timeoutMs}ms` : random.chance(0.3) ? '&timeout=80s' : ''
  const atByte = random.chance(0.1) ? 0 : random.below(expected.body.length + 200)
  await cluster.untilReady(pin)
  const victim = cluster.arm(fault, { pin, atByte, random })

  const [beganMs, hang] = [performance.now(), new AbortController()]
  const timer = setTimeout(async () => hang.abort(await cluster.stateOfOwnKubo().catch(String)), hangMs)
  const answer = await post(`${cluster.proxyUrl}/${read}${timeout}&${mark}`, hang.signal)
  clearTimeout(timer)

  const what = `${fault} at member ${victim()} of ${pin.holders.join(' and ')}, byte ${atByte} of ${read}${timeout}`
  const finding = await Promise.try(() => {
    assert.ok(!hang.signal.aborted, `it hangs, and ${hang.signal.reason}`)
    const hasTimedOut = /context deadline exceeded/.test(answer.error ?? String(answer.status === 200 ? '' : answer.body))
    if (isLost && hasTimedOut) checkDuration(what, { tookMs: performance.now() - beganMs, limitMs: timeoutMs + 1_000 })
    else assert.deepEqual(essenceOf(read, answer), essenceOf(read, expected))
  }).catch(String)
  await cluster.repair()
  return { what, hasStruck: victim() !== undefined, finding }
}

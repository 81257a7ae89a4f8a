/** Real peers whose data folder is put back to an earlier copy, also beside peers of 0.3.0, which know nothing of that. */
import assert from 'node:assert/strict'
import { cp, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { inline } from '../support/cids.ts'
import { start } from '../support/command.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { until } from '../support/until.ts'

const skip = !(await isKnown(releases['0.3.0'])) && 'the commit of 0.3.0 is not in this clone'
const waitMs = 60_000

/** Starts a peer from a copy that lacks one pin which it has acknowledged. @returns whether it has that pin again */
async function rollBack(cluster: LocalCluster, number: number, program?: string): Promise<() => Promise<boolean>> {
  const [folder, image] = [join(cluster.peer(number).dir, 'data'), join(cluster.dir, 'image')]
  const pid = await cluster.pidOf(number)
  process.kill(pid, 'SIGSTOP')
  await cp(folder, image, { recursive: true }).finally(() => process.kill(pid, 'SIGCONT'))
  const cid = inline(`after the image of ${pid}`)
  await using client = cluster.client(number)
  await client.pin(cid)
  await cluster.terminate(number)
  await rm(folder, { recursive: true })
  await rename(image, folder)
  cluster.restart(number, program)
  return async () => (await cluster.agreed(number).catch(() => undefined))?.has(cid) === true
}

test('a follower and a leader catch up from an older disk, and then carry the cluster without a third peer', async () => {
  await using cluster = await LocalCluster.start()
  const leader = await cluster.leader()

  for (const number of [(leader + 1) % 3, leader]) await until(`peer ${number} catches up`, await rollBack(cluster, number), waitMs)

  await cluster.terminate((leader + 2) % 3)
  await using client = cluster.client(leader)
  const { cid } = await client.pin(inline('by the two'))
  await until('the follower has its copy', () => cluster.hasPin((leader + 1) % 3, cid), waitMs)
})

test('COMPAT(0.3.0): such a follower catches up from an older disk under a newer leader', { skip }, async () => {
  const older = await releasedProgram(releases['0.3.0'])
  await using cluster = await LocalCluster.start()

  await until('it catches up', await rollBack(cluster, ((await cluster.leader()) + 1) % 3, older), waitMs)
})

test('COMPAT(0.3.0): under such a leader, status names a follower that is stuck, and a newer one catches up', { skip }, async t => {
  const older = await releasedProgram(releases['0.3.0'])
  await using cluster = await LocalCluster.start({ program: older })
  const leader = await cluster.leader()
  const [observer, stuck] = [(leader + 1) % 3, (leader + 2) % 3]
  await cluster.terminate(observer)
  cluster.restart(observer)
  await using client = cluster.client(observer)
  await until('it is upgraded', () => client.pin(inline('upgraded')).catch(() => undefined), waitMs)
  const isLagging = async () => (await client.overview()).problemDetails?.some(({ code }) => code === 'peer-lagging')

  const hasCaughtUp = await rollBack(cluster, stuck, older)
  await until('the lag is a problem', async () => (await isLagging()) || hasCaughtUp(), waitMs)
  const { out } = await start(['status', '--host', cluster.peer(observer).rest])
  if (await hasCaughtUp()) return t.skip('an election has ended the lag before it was reported')
  assert.match(out, new RegExp(`peer-${stuck} is \\d+ changes? and over 10 s behind`))
  assert.doesNotMatch(out, /Nothing is wrong/)

  await cluster.terminate(stuck)
  cluster.restart(stuck)
  await until('it catches up', hasCaughtUp, waitMs)
  await until('the problem ends', async () => !(await isLagging()), waitMs)
})

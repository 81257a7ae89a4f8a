/** Real peers whose data folder is put back to an earlier copy, also beside peers of 0.3.0, which know nothing of that. */
import assert from 'node:assert/strict'
import { cp, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { inline } from '../support/cids.ts'
import { start } from '../support/command.ts'
import { type Command, ownDaemon } from '../support/daemon-process.ts'
import { DaemonWorld } from '../support/daemon-world.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { until } from '../support/until.ts'

const skip = !(await isKnown(releases['0.3.0'])) && 'the commit of 0.3.0 is not in this clone'
const waitMs = 60_000
const olderDaemon = async (): Promise<Command> => [process.execPath, await releasedProgram(releases['0.3.0']), 'daemon']
let world: DaemonWorld
/** The peers that run 0.3.0. */
const older = new Set<number>()

before(async () => {
  world = await DaemonWorld.open()
})
after(() => world[Symbol.asyncDispose]())

/** This version writes the configuration, so 0.3.0 must be able to read that too. */
async function restart(number: number, version: 'old' | 'new'): Promise<void> {
  await world.peer(number).process.stop()
  await world.start(number, { command: version === 'old' ? await olderDaemon() : ownDaemon })
  if (version === 'old') older.add(number)
  else older.delete(number)
}

/** Starts a peer from a copy that lacks one pin which it has acknowledged. @returns whether it has that pin again */
async function rollBack(number: number, version: 'old' | 'new'): Promise<() => Promise<boolean>> {
  const [folder, image] = [join(world.folderOf(number), 'data'), join(world.folderOf(number), 'image')]
  const { process } = world.peer(number)
  process.signal('SIGSTOP')
  await cp(folder, image, { recursive: true }).finally(() => process.signal('SIGCONT'))
  const { cid } = await world.pinEverywhere(number, inline(`after the image of ${process.pid}`))
  await process.stop()
  await rm(folder, { recursive: true })
  await rename(image, folder)
  await restart(number, version)
  return async () => (await world.placements(number).catch(() => [])).some(line => line.startsWith(cid))
}

test('a follower and a leader catch up from an older disk, and then carry the cluster without a third peer', async t => {
  const leader = await world.leader()
  const [follower, third] = [(leader + 1) % 3, (leader + 2) % 3]

  for (const number of [follower, leader]) await until(`peer ${number} catches up`, await rollBack(number, 'new'), waitMs)

  await world.peer(third).process.stop()
  t.after(() => restart(third, 'new'))
  const { cid } = await world.pinEverywhere(leader, inline('by the two'))
  await until('the follower has its copy', () => world.kubos[follower]?.pins.has(cid), waitMs)
})

test('COMPAT(0.3.0): such a follower catches up from an older disk under a newer leader', { skip }, async () => {
  await until('it catches up', await rollBack(((await world.leader()) + 1) % 3, 'old'), waitMs)
})

test('COMPAT(0.3.0): under such a leader, status names a follower that is stuck, and a newer one catches up', { skip }, async t => {
  const [observer = 0, ...others] = [0, 1, 2].filter(number => !older.has(number))
  for (const number of others) await restart(number, 'old')
  const commit = () => world.pinEverywhere(observer, inline('under the present leader'))
  await until(
    'a peer of 0.3.0 leads',
    async () => {
      await world.reaches(observer, 3)
      await commit()
      // A leader that stops hands over.
      return (await world.leader(observer)) !== observer || restart(observer, 'new')
    },
    waitMs
  )
  const leader = await world.leader(observer)
  const stuck = [...older].find(number => number !== leader) ?? assert.fail()
  const { client, rest } = world.peer(observer)
  const isLagging = async () => (await client.overview()).problemDetails?.some(({ code }) => code === 'peer-lagging')

  const hasCaughtUp = await rollBack(stuck, 'old')
  await until('the lag is a problem', async () => (await isLagging()) || hasCaughtUp(), waitMs)
  const { out } = await start(['status', '--host', rest])
  if (await hasCaughtUp()) return t.skip('an election has ended the lag before it was reported')
  assert.match(out, new RegExp(`peer-${stuck} is \\d+ changes? and over 10 s behind`))
  assert.doesNotMatch(out, /Nothing is wrong/)

  await restart(stuck, 'new')
  await until('it catches up', hasCaughtUp, waitMs)
  await until('the problem ends', async () => !(await isLagging()), waitMs)
})

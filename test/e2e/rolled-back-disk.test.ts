import { cp, rename, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { inline } from '../support/cids.ts'
import { DaemonWorld } from '../support/daemon-world.ts'
import { until } from '../support/until.ts'

// Covers: cluster/consensus, cluster/raft

const waitMs = 60_000
let world: DaemonWorld

before(async () => {
  world = await DaemonWorld.open()
})
after(() => world[Symbol.asyncDispose]())

/** Starts a peer from a copy that lacks one pin which it has acknowledged. @returns whether it has that pin again */
async function rollBack(number: number): Promise<() => Promise<boolean>> {
  const [folder, image] = [join(world.folderOf(number), 'data'), join(world.folderOf(number), 'image')]
  const { process } = world.peer(number)
  process.signal('SIGSTOP')
  await cp(folder, image, { recursive: true }).finally(() => process.signal('SIGCONT'))
  const { cid } = await world.pinEverywhere(number, inline(`after the image of ${process.pid}`))
  await process.stop()
  await rm(folder, { recursive: true })
  await rename(image, folder)
  await world.start(number)
  return async () => (await world.placements(number).catch(() => [])).some(line => line.startsWith(cid))
}

// Evidence for: A disk image is restored
test('a follower and a leader catch up from an older disk, and then carry the cluster without a third peer', async () => {
  const leader = await world.leader()
  const [follower, third] = [(leader + 1) % 3, (leader + 2) % 3]

  for (const number of [follower, leader]) await until(`peer ${number} catches up`, await rollBack(number), waitMs)

  await world.peer(third).process.stop()
  const { cid } = await world.pinEverywhere(leader, inline('by the two'))
  await until('the follower has its copy', () => world.kubos[follower]?.pins.has(cid), waitMs)
})

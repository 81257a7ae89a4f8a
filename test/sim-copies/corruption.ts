/** The end of some runs, on the repaired cluster: bytes change on the disks, and no node outside the cluster has the content. */
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import type { ModelKubo } from '../support/kubo-model/model-kubo.ts'
import type { Clients } from './clients.ts'
import { rottingFile as content } from './content.ts'
import type { Faults } from './faults.ts'
import type { Member } from './member.ts'
import type { World } from './world.ts'

interface Run {
  readonly clients: Clients
  readonly faults: Faults
  readonly converge: () => Promise<void>
}

interface Scene extends Run {
  readonly world: World
  readonly random: Random
  readonly members: readonly Member[]
  readonly kubos: readonly ModelKubo[]
  /** A member and a block that were drawn for this scene. */
  readonly member: Member
  readonly block: Block
}

const { cid: root } = content
const blocks = blocksOf(content)
const repairMs = 60_000

/** Each begins with a good copy in every Kubo. */
export const corruptions: Readonly<Record<string, (scene: Scene) => Promise<void>>> = {
  async 'one good copy of each block'(scene) {
    spoilAllButOne(scene)
    await scene.clients.recoverAll()
    await untilHealed(scene, 'one scrub')
  },
  async 'a bad block that a reader meets'(scene) {
    const { member, block, random } = scene
    spoil(member.kubo, block, random)
    await Array.fromAsync(member.peer?.readBlocks([{ cid: block.cid, root }]) ?? [])
    await untilHealed(scene, 'a read')
  },
  async 'a block that is corrupt everywhere'(scene) {
    const { world, clients, kubos, member, block } = scene
    for (const kubo of kubos) corrupt(kubo, block)
    await clients.recoverAll()
    await world.clock.sleep(repairMs)
    const check = world.invariants.statusAsked('blocks')
    check(await clients.untilDone(peer => peer.status(root)))
    // These are the calls of a restore.
    await clients.untilDone(peer => Array.fromAsync(peer.findBlocks([block.cid], { peer: member.id })))
    await clients.untilDone(peer => peer.writeBlocks([block], { peer: member.id }))
    await clients.untilDone(peer => peer.recover(root))
    await untilHealed(scene, 'a restore')
  },
  async 'faults during a repair'(scene) {
    const { world, random, clients, faults, members } = scene
    spoilAllButOne(scene)
    faults.hasDamaged = true
    await clients.recoverAll()
    for (let left = 4; left > 0; left--) {
      await world.clock.sleep(random.between(1, 60))
      const fault = random.pick(['kill peer', 'kill kubo', 'freeze kubo', 'unknown errors', 'full disk', 'cut', 'collect by hand'])
      faults.cause(fault, { member: random.any(members) as Member, content, random: random.fork() })
    }
    await world.clock.sleep(20_000)
    await faults.repair()
  },
  async 'a move to a corrupt copy'({ world, clients, member, block }) {
    corrupt(member.kubo, block)
    // Damage that has only just happened would excuse a removal.
    await world.clock.sleep(repairMs + 10_000)
    await clients.untilDone(peer => peer.pin(root, { replicationMin: 1, replicationMax: 1, userAllocations: [member.id] }))
    await world.clock.sleep(10_000)
  }
}

export async function runCorruption(world: World, random: Random, run: Run): Promise<void> {
  const members = world.members.filter(({ id }) => world.log.isMember(id))
  const kubos = [...new Set(members.map(({ kubo }) => kubo))]
  for (const kubo of kubos) kubo.blockMs = 20
  world.provider.add(content, null)
  await run.clients.untilDone(peer => peer.pin(root, { replicationMin: -1, replicationMax: -1 }))
  await run.converge()
  world.provider.blocks.clear()
  for (const [name, play] of Object.entries(corruptions)) {
    // A scrub that still runs would not begin again.
    await world.clock.sleep(5_000)
    world.note(name)
    world.count(name)
    await play({ ...run, world, random, members, kubos, member: random.any(members) as Member, block: random.any(blocks) as Block })
    await run.converge()
  }
}

function spoilAllButOne({ kubos, random }: Scene): void {
  for (const block of blocks) {
    const spared = random.any(kubos)
    for (const kubo of kubos) if (kubo !== spared) spoil(kubo, block, random)
  }
}

function spoil(kubo: ModelKubo, block: Block, random: Random): void {
  if (random.chance(0.7)) corrupt(kubo, block)
  else kubo.change(() => kubo.blocks.delete(block.cid))
}

function corrupt(kubo: ModelKubo, { cid }: Block): void {
  kubo.change(() => kubo.blocks.set(cid, 'corrupt'))
}

async function untilHealed({ world, kubos }: Scene, cause: string): Promise<void> {
  const bad = () => kubos.flatMap(kubo => blocks.flatMap(block => (kubo.canRead(block) ? [] : `${block.cid} in ${kubo.id}`)))
  if (!(await world.until(() => bad().length === 0, { limitMs: repairMs, everyMs: 500 })))
    world.fail('a bad block is replaced', `${cause} has left ${bad().join(', ')}`)
}

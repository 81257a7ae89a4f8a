/**
 * The profile `collections`: every member is short of space or nearly full, so each purge starts an automatic collection. Sites change
 * meanwhile, and peers restart. In the end a nearly full member must free its garbage beside a client that could keep it from that.
 */
import type { Random } from '../sim/random.ts'
import { type Block, blocksOf } from '../support/kubo-model/blocks.ts'
import { newBlock } from './content.ts'
import { hourMs, type KeptBlocks, minuteMs } from './kept-blocks.ts'
import type { Member } from './member.ts'
import { Owner } from './owner.ts'
import { Site, type SiteChange, siteChanges } from './site.ts'
import type { World } from './world.ts'

const hindrances = [
  'uploads of a customer',
  'uploads of the operator',
  'dead pins of a customer',
  'a trickling pin of a customer',
  'a dead pin of the operator',
  'a stream of versions',
  'a dead pin of a stopped member',
  'a partial pin',
  'a partial pin of a stopped member'
] as const

/** The sites take a few percent of this, so a member stays as full as it begins. */
const limitBytes = 8_000_000
const changesMs = 3 * minuteMs
/** A nearly full member frees garbage within this time, unless it must wait for an hour. */
const freeingMs = 10 * minuteMs
/** A list is pinned for one collection. A peer that was killed in it removes the list after its start. */
const listMs = 5 * minuteMs

export async function runCollections(world: World, random: Random, kept: KeptBlocks): Promise<void> {
  const nearlyFullShare = random.pick([0, 0.4, 1])
  for (const kubo of world.kubos) {
    const ballastBytes = (random.chance(nearlyFullShare) ? 0.905 : 0.77) * limitBytes
    const [blockMs, collectionMs] = [random.pick([100, 1_000, 3_000]), random.pick([200, 3_000, 8_000])]
    Object.assign(kubo, { storageMaxBytes: limitBytes, ballastBytes, blockMs, diskTimeShare: 20 / blockMs, collectionMs })
    world.note(`${kubo.id} uses ${(100 * ballastBytes) / limitBytes} % of its space`)
  }
  for (const member of world.members) Object.assign(member, { lagMs: random.pick([3, 3, 1_500]), latencyMs: random.pick([0, 0, 300]) })
  for (const member of world.members) world.spawn(watchLists(world, member))
  const operator = new Owner({ world, kept, random: random.fork() })
  const customer = await operator.addCustomer()
  const hasRestarts = random.chance(0.5)
  await changeSites(world, random, { owners: [operator, operator, customer], hasRestarts })
  // A peer that has restarted no longer knows which blocks were uploaded.
  const waitMs = hasRestarts ? Math.max(0, operator.uploadedMs + hourMs - world.agenda.now) : 0
  if (waitMs > 0 && !world.plan.lastsHours) return
  await world.clock.sleep(waitMs)
  await requireFreeing(world, random, { operator, customer })
  const hasList = () => world.kubos.some(({ pinnedLists }) => pinnedLists.length > 0)
  await world.until(() => !hasList(), { limitMs: 2 * listMs, everyMs: 1_000 })
}

async function changeSites(world: World, random: Random, { owners, hasRestarts }: { owners: readonly Owner[]; hasRestarts: boolean }) {
  const { agenda, clock, plan } = world
  const hasUploads = random.chance(0.5)
  const changes = siteChanges.filter(change => (hasUploads || !change.startsWith('upload')) && random.chance(0.6))
  const endMs = agenda.now + changesMs
  const slowOwner = plan.lastsHours ? random.below(owners.length) : undefined
  let isOver = false
  const restarts = hasRestarts && restartPeers(world, random.fork(), () => isOver)
  const sites = owners.map(async (owner, number) => {
    const own = random.fork()
    const site = new Site({ world, owner, random: own }, `site-${number}`)
    const draw = (): SiteChange => own.any(changes) ?? 'pin and removal'
    if (number === slowOwner) return site.change('fetch of more than an hour').then(() => (isOver = true))
    while (slowOwner === undefined ? agenda.now < endMs : !isOver) {
      await site.change(draw())
      await world.until(() => isOver, { limitMs: own.between(1, plan.lastsHours ? 20 * minuteMs : 15_000), everyMs: 1_000 })
    }
    return undefined
  })
  await Promise.all(sites)
  isOver = true
  await restarts
  await clock.sleep(1_000)
}

/** One peer at a time is stopped or killed, preferably during its collection. */
async function restartPeers(world: World, random: Random, isOver: () => boolean): Promise<void> {
  const { clock, members, plan } = world
  while (!(await world.until(isOver, { limitMs: random.between(10_000, plan.lastsHours ? 30 * minuteMs : minuteMs), everyMs: 1_000 }))) {
    const member = members.find(({ kubo }) => kubo.isCollecting) ?? (random.any(members) as Member) // there are at least three
    world.note(`restart of ${member.id}`)
    world.count('restarts')
    if (random.chance(0.5)) member.kill()
    else await member.stop()
    await clock.sleep(random.between(1, 10_000))
    await member.start()
  }
}

/** The removal of a large pin leaves a member nearly full of garbage. */
async function requireFreeing(world: World, random: Random, { operator, customer }: { operator: Owner; customer: Owner }): Promise<void> {
  const { clock, members, provider } = world
  const member = random.any(members) as Member // there are at least three
  const { kubo } = member
  const hindrance = random.pick(hindrances)
  const [garbage, trickling] = [largeFile('garbage'), largeFile('trickling')]
  const limits = { limitMs: freeingMs, everyMs: 1_000 }
  world.note(`${member.id} is to free garbage beside ${hindrance}`)
  const lease = await member.peer?.uploads.lease('import', {})
  kubo.add(garbage, null)
  await member.peer?.pin(garbage.cid, { isUploaded: true, replicationMin: 1, replicationMax: 1, userAllocations: [member.id] })
  lease?.markKnown()
  lease?.[Symbol.dispose]()
  kubo.change(() => Object.assign(kubo, { storageMaxBytes: 700_000, ballastBytes: 0.91 * 700_000 - 1_000 * kubo.blocks.size }))
  // Other garbage may go first, and must not end the shortage.
  using _full = clock.every(500, () => (kubo.ballastBytes += Math.max(0, 0.91 * kubo.storageMaxBytes - kubo.repoBytes)))
  const shared = hindrance.startsWith('a partial pin') ? garbage.links.slice(0, 2) : []
  const isFreed = () => blocksOf(garbage).every(block => shared.includes(block) || !kubo.canRead(block))
  const site = new Site({ world, owner: operator, random: random.fork() }, 'stream')
  const [holder, other] = members.filter(one => one !== member) as [Member, Member] // there are at least three
  const pinAtHolder = async (root: Block): Promise<void> => {
    await operator.pin(root, { userAllocations: [holder.id] })
    if (hindrance.endsWith('stopped member')) await holder.stop()
  }
  const pinPartial = async (): Promise<void> => {
    // Only another member knows the way from the root to the shared blocks, and no Kubo has the last block.
    const folder = newBlock('partial-folder', shared)
    const root = newBlock('partial', [folder, newBlock('absent')])
    await operator.upload([root, folder], other)
    await pinAtHolder(root)
  }
  const hinder = {
    'uploads of a customer': (number: number) => customer.upload([newBlock(`unpinned-${number}`)], member),
    'uploads of the operator': (number: number) => operator.upload([newBlock(`unpinned-${number}`)], member),
    'a trickling pin of a customer': async (number: number) => {
      provider.blocks.set((blocksOf(trickling)[number] ?? trickling).cid, 'readable')
      if (number === 0) await customer.pin(trickling)
    },
    'dead pins of a customer': (number: number) => customer.pin(newBlock(`dead-${number}`)),
    'a dead pin of the operator': async (number: number) => number === 0 && operator.pin(newBlock('dead')),
    'a stream of versions': () => site.change('pin and removal'),
    'a dead pin of a stopped member': async (number: number) => number === 0 && pinAtHolder(largeFile('dead')),
    'a partial pin': async (number: number) => number === 0 && pinPartial(),
    'a partial pin of a stopped member': async (number: number) => number === 0 && pinPartial()
  }[hindrance]
  await hinder(0)
  await operator.unpin(garbage)
  const hindering = (async () => {
    for (let number = 1; !isFreed(); number++) await Promise.all([hinder(number), clock.sleep(20_000)])
  })()
  world.spawn(hindering)
  if (!(await world.until(isFreed, limits)))
    world.fail('garbage is collected', `${member.id} is nearly full, and keeps garbage beside ${hindrance}`)
  if (!shared.every(block => kubo.canRead(block)))
    world.fail('an automatic collection takes nothing that a program counts on', `${member.id} has deleted blocks of ${hindrance}`)
  if (holder.peer === null) await holder.start()
  world.count(`garbage freed beside ${hindrance}`)
}

function largeFile(name: string): Block {
  const leaves = Array.from({ length: 40 }, (_, number) => newBlock(`${name}-${number}`))
  return newBlock(name, leaves)
}

async function watchLists(world: World, member: Member): Promise<void> {
  let sinceMs = new Map<string, number>()
  for (;;) {
    await world.clock.sleep(1_000)
    sinceMs = new Map(member.kubo.pinnedLists.map(cid => [cid, sinceMs.get(cid) ?? world.agenda.now]))
    for (const [cid, ms] of sinceMs)
      if (world.agenda.now - ms > listMs) world.fail('the list of a collection does not stay pinned', `${member.kubo.id} still has ${cid}`)
  }
}

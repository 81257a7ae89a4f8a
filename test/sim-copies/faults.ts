/** What goes wrong with peers, Kubos and disks, and what people do to a Kubo by hand. Most faults end by themselves after a while. */
import { blocksOf } from '../support/kubo-model/blocks.ts'
import { blocksByCid } from './content.ts'
import { type Member, yearMs } from './member.ts'
import type { Fault } from './plan.ts'
import type { Step, World } from './world.ts'

/** Causes a fault. @returns what ends it; `null` if it has no end; `undefined` if it is not possible now */
type Cause = (step: Step) => (() => unknown) | null | undefined

export class Faults {
  /** Whether blocks were lost or unreadable. Peers look for that only once a day, unless they are asked to. */
  hasDamaged = false
  readonly #world: World
  /** The faults that last, by kind and by the member or Kubo that has it. */
  readonly #ends = new Map<string, () => void>()

  constructor(world: World) {
    this.#world = world
  }

  cause(fault: Fault, step: Step): void {
    const { member, content, random } = step
    const lastsMs = random.between(1, random.pick([500, 10_000, 60_000]))
    const world = this.#world
    const name = `${fault} ${ofPeers.includes(fault) ? member.id : member.kubo.id}`
    const end = this.#ends.has(name) ? undefined : this.#causes[fault](step)
    if (end === undefined) return
    world.note(`fault: ${name}${ofContent.includes(fault) ? ` ${content.cid}` : ''}`)
    world.count(fault)
    if (end === null) return
    const lasting = world.invariants.faultBegins(fault)
    const endOnce = () => {
      if (this.#ends.get(name) !== endOnce) return
      this.#ends.delete(name)
      world.note(`over: ${name}`)
      lasting[Symbol.dispose]()
      world.spawn(Promise.resolve(end()))
    }
    this.#ends.set(name, endOnce)
    world.agenda.after(lastsMs, endOnce)
  }

  /** Ends all faults, and returns when all members run. */
  async repair(): Promise<void> {
    const { members, log, clock } = this.#world
    for (const end of this.#ends.values()) end()
    while (members.some(({ id, peer }) => log.isMember(id) && peer === null)) await clock.sleep(500)
  }

  /** Content that faults have destroyed, or that nobody ever had, comes from outside. Content that a member has must come from there. */
  provideLostContent(): void {
    const { log, members, provider } = this.#world
    const kubos = members.filter(({ id }) => log.isMember(id)).map(({ kubo }) => kubo)
    const blocks = [...log.pins.keys()].flatMap(cid => blocksByCid.get(cid) ?? []).flatMap(blocksOf)
    for (const block of blocks) if (!kubos.some(kubo => kubo.canRead(block))) provider.blocks.set(block.cid, 'readable')
  }

  readonly #causes: Readonly<Record<Fault, Cause>> = {
    'kill peer': ({ member }) => {
      if (member.peer === null) return undefined
      member.kill()
      return () => this.#restart(member)
    },
    // Kubo has made or removed a pin, and the peer never hears of it.
    'kill peer in a call': ({ member }) => {
      if (member.peer === null) return undefined
      member.onPinChanged = () => member.peer !== null && member.kill()
      return () => {
        member.onPinChanged = undefined
        return this.#restart(member)
      }
    },
    'stop peer': ({ member }) => {
      if (member.peer === null) return undefined
      const stopped = member.stop()
      return () => stopped.then(() => this.#restart(member))
    },
    cut: ({ member: { id }, random }) => {
      const world = this.#world
      const isWhole = random.chance(0.7)
      for (const other of world.members) if (other.id !== id && (isWhole || random.chance(0.5))) world.network.cut(id, other.id)
      world.linksChanged()
      return () => {
        world.network.heal()
        world.linksChanged()
      }
    },
    lag: ({ member, random }) => set(member, 'lagMs', random.pick([500, 15_000])),
    'slow link': ({ member, random }) => set(member, 'latencyMs', random.pick([300, 8_000])),
    // One wrong clock must do no harm. Two are a majority, or half.
    'wrong clock': ({ member }) => (this.#world.members.some(({ skewMs }) => skewMs > 0) ? undefined : set(member, 'skewMs', yearMs)),

    'kill kubo': ({ member: { kubo } }) => {
      if (!kubo.isUp) return undefined
      kubo.kill()
      return () => kubo.start()
    },
    'freeze kubo': ({ member: { kubo } }) => (kubo.isUp ? set(kubo, 'isFrozen', true) : undefined),
    'slow kubo': ({ member: { server }, random }) => set(server, 'latencyMs', random.pick([300, 4_000])),
    'unknown errors': ({ member: { server }, random }) => set(server, 'errorRate', random.pick([0.1, 0.5])),
    'full disk': ({ member: { kubo } }) => set(kubo, 'isDiskFull', true),
    'empty repository': ({ member: { kubo } }) => {
      if (!kubo.isUp) return undefined
      kubo.kill()
      kubo.change(({ pins, suspendedPins, blocks }) => {
        for (const entries of [pins, suspendedPins, blocks]) entries.clear()
      })
      return () => kubo.start()
    },
    'lose block': ({ member: { kubo }, content, random }) => {
      const block = random.any(blocksOf(content).filter(one => kubo.canRead(one)))
      if (block === undefined) return undefined
      this.hasDamaged = true
      kubo.change(({ blocks }) => blocks.delete(block.cid))
      return null
    },
    'move file': ({ member: { kubo }, content, random }) => {
      const leaf = random.any(blocksOf(content).filter(one => one.links.length === 0 && kubo.canRead(one)))
      if (leaf === undefined) return undefined
      this.hasDamaged = true
      kubo.change(({ blocks }) => blocks.set(leaf.cid, 'unreadable'))
      return () => kubo.change(({ blocks }) => blocks.has(leaf.cid) && blocks.set(leaf.cid, 'readable'))
    },

    'pin by hand': ({ member: { kubo }, content, random }) => {
      const { log, invariants } = this.#world
      if (!kubo.isUp || kubo.isFrozen || kubo.isCollecting) return undefined
      const before = kubo.pins.get(content.cid) ?? kubo.suspendedPins.get(content.cid)
      // docs/reference/pins.md: beside a pin of the cluster, and seconds after it, a manual one needs another name.
      const isJustLost = invariants.hasJustLostUnnamedPin(content) || invariants.hasJustLostHeldCopy(kubo, content)
      const name = before !== undefined || log.pins.has(content.cid) || random.chance(0.5) || isJustLost ? 'manual' : ''
      kubo.add(content, {
        mode: before?.mode !== 'recursive' && random.chance(log.pins.has(content.cid) ? 0.6 : 0.2) ? 'direct' : 'recursive',
        name
      })
      invariants.pinnedByHand(kubo, content)
      return null
    },
    'unpin by hand': ({ member: { kubo }, content: { cid } }) => {
      if (!kubo.isUp || kubo.isFrozen || kubo.isCollecting || !kubo.pins.has(cid)) return undefined
      kubo.change(({ pins }) => pins.delete(cid))
      return null
    },
    'collect by hand': ({ member: { kubo } }) => {
      if (!kubo.isUp) return undefined
      const { life: signal } = kubo
      const call = { peer: null, command: 'repo/gc', receivedMs: this.#world.agenda.now, signal }
      this.#world.spawn(kubo.collect(call).catch(error => signal.aborted || Promise.reject(error)))
      return null
    },
    'provider leaves': () => {
      this.#world.provider.blocks.clear()
      return null
    }
  }

  async #restart(member: Member): Promise<void> {
    if (this.#world.log.isMember(member.id)) await member.start()
  }
}

const ofPeers: readonly Fault[] = ['kill peer', 'kill peer in a call', 'stop peer', 'cut', 'lag', 'slow link', 'wrong clock']
const ofContent: readonly Fault[] = ['lose block', 'move file', 'pin by hand', 'unpin by hand']

/** @returns what sets the property back */
export function set<Target, Name extends keyof Target>(target: Target, name: Name, value: Target[Name]): () => void {
  const before = target[name]
  target[name] = value
  return () => {
    target[name] = before
  }
}

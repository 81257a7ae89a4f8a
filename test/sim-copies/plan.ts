/**
 * What a seed decides before its run: the cluster, its settings, and which kinds of calls and faults there are. Each seed has only some
 * kinds (swarm testing), because one fault often hides the effect of another.
 */
import type { Random } from '../sim/random.ts'

export const calls = [
  'pin',
  'unpin',
  'unpin and pin',
  'move',
  'upload',
  'many pins',
  'import',
  'status',
  'list',
  'wait',
  'recover',
  'collect',
  'drain',
  'remove peer'
] as const
/** Only where content is held. */
export const trashCalls = ['restore', 'empty trash'] as const
/** Only during a balance. */
type BalanceCall = 'collect all' | 'stop balance'
export const faults = [
  ...['kill peer', 'kill peer in a call', 'stop peer', 'cut', 'lag', 'slow link', 'wrong clock'],
  ...['kill kubo', 'freeze kubo', 'slow kubo', 'unknown errors', 'full disk', 'empty repository', 'lose block', 'move file'],
  ...['pin by hand', 'unpin by hand', 'collect by hand', 'provider leaves']
] as const

export type Call = (typeof calls | typeof trashCalls)[number] | BalanceCall
export type Fault = (typeof faults)[number]

/** The faults that a profile draws from. */
export const profiles: Readonly<Record<string, readonly Fault[]>> = {
  all: faults,
  calm: [],
  regions: faults,
  replacements: faults,
  space: [],
  balances: [],
  collections: []
}

/** The profiles that `archive.ts` runs. */
export const archives = {
  archive: { pins: 2_400, meanBytes: 18e9, days: 30, collectionMs: 240_000 },
  'small-archive': { pins: 30, meanBytes: 4e9, days: 7, collectionMs: 40_000 }
} as const

/** What is likely to do harm after a step. The next step is one of these half of the time, for the same content and member. */
export const sequels: Readonly<Partial<Record<Call | Fault, readonly (Call | Fault)[]>>> = {
  pin: ['list', 'kill peer', 'unpin', 'move'],
  unpin: ['pin', 'pin', 'pin by hand'],
  'many pins': ['list'],
  cut: ['many pins', 'move', 'unpin'],
  lag: ['unpin and pin', 'unpin and pin', 'many pins'],
  'kill peer in a call': ['move', 'pin'],
  'kill kubo': ['move', 'unpin and pin', 'wait'],
  'freeze kubo': ['move', 'wait'],
  'unknown errors': ['move', 'pin', 'lose block'],
  'full disk': ['move', 'wait'],
  'lose block': ['move', 'move', 'recover'],
  'move file': ['move', 'move', 'recover'],
  'pin by hand': ['move', 'pin', 'unpin'],
  'unpin by hand': ['move', 'status', 'pin by hand']
}

export interface Plan {
  readonly peers: number
  /** The first two peers use the same Kubo. */
  readonly isKuboShared: boolean
  readonly tracker: { readonly concurrentPins: number; readonly recoverIntervalMs: number; readonly windowMax?: number }
  readonly repinDelayMs: number
  /** `flotilla.unpin_delay`. */
  readonly unpinDelayMs: number
  /** Number of files, of each of the two kinds, that most calls are about. */
  readonly files: number
  readonly steps: number
  /** What the run ends with. */
  readonly ending?:
    | 'prefetches'
    | 'balance'
    | 'sick members'
    | 'corruption'
    | 'broken disk'
    | 'broken pinner'
    | 'regions'
    | 'replacements'
    | 'small disks'
    | 'automatic balances'
    | 'collections'
  /** The region of each peer. Without it they have no tags. */
  readonly regions?: readonly string[]
  /** Where the ending with sick members begins in its list, so that a few seeds have all sicknesses. */
  readonly firstSickness?: number
  /** Whether the ending with collections outlasts the hour for which blocks without a pin are kept. */
  readonly lastsHours?: boolean
  /** Each step is one of these. Some are here several times. */
  readonly kinds: readonly (Call | Fault)[]
}

export function planOf(random: Random, profile: string): Plan {
  const isKuboShared = random.chance(0.1)
  const share = random.pick([0.15, 0.3, 0.6])
  const someFaults = (profiles[profile] ?? []).filter(() => random.chance(share))
  return {
    peers: isKuboShared ? 4 : random.pick([3, 3, 4]),
    isKuboShared,
    tracker: {
      concurrentPins: random.pick([2, 10]),
      recoverIntervalMs: random.pick([15_000, 60_000]),
      ...(random.chance(0.2) && { windowMax: 8 })
    },
    repinDelayMs: random.pick([5_000, 30_000]),
    unpinDelayMs: 0,
    files: random.between(1, 3),
    steps: random.between(40, 100),
    kinds: ['pin', 'pin', 'move', 'move', 'move', ...calls.filter(() => random.chance(0.5)), ...someFaults, ...someFaults]
  }
}

/** The plan with its ending. A balance ends if a peer is lost, which few faults should last long enough for. */
export function withEnding(plan: Plan, seed: number): Plan {
  if (seed % 8 === 1) return { ...plan, ending: 'prefetches' }
  if (seed % 8 === 5) return { ...plan, ending: 'corruption' }
  if (seed % 8 === 6) return { ...plan, ending: seed % 16 === 6 ? 'broken disk' : 'broken pinner' }
  // The pins must move long before `repin_delay`.
  if (seed % 8 === 3 || seed % 8 === 7) return { ...plan, ending: 'sick members', firstSickness: seed, repinDelayMs: 600_000 }
  return seed % 8 === 2 || seed % 16 === 8 ? { ...plan, ending: 'balance', repinDelayMs: 30_000 } : plan
}

/** The plan with holds, which end during the run or outlast it. */
export function withHolds(plan: Plan, random: Random): Plan {
  const kinds = ['unpin', 'unpin', 'unpin', 'restore', 'restore', 'empty trash'] as const
  return { ...plan, unpinDelayMs: random.pick([20_000, 86_400_000, 86_400_000]), kinds: [...plan.kinds, ...kinds] }
}

/** The plan with peers in regions. None is removed or drained, so that every outage leaves a majority and room for the copies. */
export function withRegions(plan: Plan, random: Random): Plan {
  const regions = [...random.pick(['aab', 'baa', 'aabc', 'aaabb', 'abbcc'])]
  const kinds = plan.kinds.filter(kind => kind !== 'remove peer' && kind !== 'drain')
  return { ...plan, regions, kinds, peers: regions.length, isKuboShared: false, repinDelayMs: 30_000, ending: 'regions' }
}

/** The plan in which machines get other disks. All stay members, and each has a Kubo of its own. */
export function withReplacements(plan: Plan): Plan {
  const kinds = plan.kinds.filter(kind => kind !== 'remove peer' && kind !== 'drain')
  return { ...plan, kinds, steps: Math.ceil(plan.steps / 4), isKuboShared: false, repinDelayMs: 30_000, ending: 'replacements' }
}

/** The plan with small disks and automatic collections. Its ending causes the outages itself. */
export function withSmallDisks(plan: Plan, ending: 'small disks' | 'automatic balances'): Plan {
  return { ...plan, steps: 0, peers: 4, isKuboShared: false, repinDelayMs: 30_000, ending }
}

/** The plan in which members collect all the time. Its ending makes all calls and restarts itself. */
export function withCollections(plan: Plan, random: Random, seed: number): Plan {
  const unpinDelayMs = random.pick([0, 0, 20_000])
  // Hours of virtual time take half a minute, so few seeds have them.
  const hours = seed % 20 === 0 && { lastsHours: true, peers: 3 }
  return { ...plan, ...hours, steps: 0, files: 0, isKuboShared: false, repinDelayMs: 600_000, unpinDelayMs, ending: 'collections' }
}

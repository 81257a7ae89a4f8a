/**
 * The running balance, or else the last one: one row, changed by compare-and-set. It lets any leader go on where the last one was. It is
 * about the disks of these members, so no backup has it. Times are Unix milliseconds.
 */
import { z } from 'zod'
import { tryCid } from '../../../src/text/codec.ts'
import { type BalanceState, balanceStates, type Cid, type PeerId } from '../../../src/types.ts'
import { singleRowTable } from '../../state/tables/single-row-table.ts'

export interface AgreedBalance {
  /** Counts the changes of the row. A change is applied only if it has the next number. */
  readonly revision: number
  readonly state: BalanceState
  /** What the balance waits for, or why it ends early. Empty if neither. */
  readonly reason: string
  readonly startedAt: number
  readonly endedAt: number | null
  /** Pins that were made before this time stay where they are. */
  readonly movesSince: number
  readonly disks: readonly Disk[]
  /** The last pin that this pass over the pinset has looked at. */
  readonly cursor: Cid | null
  /** Whether this pass has moved a copy. Only then does another follow. */
  readonly hasMoved: boolean
  /** The open moves, which are agreed before they begin and are not yet counted in `disks`. No other move is made. */
  readonly moves: readonly Move[]
  readonly failed: number
  /** Failures since the last success. */
  readonly failedInRow: number
}

/** The Kubo of a member, and of all that share it. */
export interface Disk {
  readonly peer: PeerId
  readonly capacityBytes: number
  /** The bytes in use at the start, without `garbageBytes`. */
  readonly usedBytes: number
  /** What earlier balances had moved away, and Kubo still had at the start. */
  readonly garbageBytes: number
  /** `movedBytes` and `movedCopies` are negative for a disk that gives. */
  readonly movedBytes: number
  readonly movedCopies: number
  /** Whether the disk's garbage was collected after the balance ended. */
  readonly isCollected: boolean
}

export interface Move {
  readonly cid: Cid
  readonly from: PeerId
  readonly to: PeerId
  readonly bytes: number
  /** The number of holders that the pin had. The move never leaves it with fewer. */
  readonly holders: number
}

export const movesMax = 200
export const reasonLengthMax = 500

export const balanceTable = singleRowTable<AgreedBalance>({
  name: 'balance',
  isInBackup: false,
  afterEtcdRestore: 'roll back',
  operationType: 19,
  prefix: 'L/',
  requirement: 'the record of a balance needs whole numbers and times',
  fieldsOf: fieldsOfBalance,
  read: balanceOfFields
})

const whole = z.int().nonnegative()
const peer = z.custom<PeerId>(value => typeof value === 'string' && value !== '')
const cid = z.custom<Cid>(value => typeof value === 'string' && tryCid(value) !== undefined)
const shape = z.tuple([
  whole.min(1),
  z.enum(balanceStates),
  z.string().max(reasonLengthMax),
  z.tuple([whole, whole.nullable(), whole]),
  z.array(z.tuple([peer, whole.min(1), whole, whole, z.int(), z.int(), z.boolean()])),
  z.tuple([cid.nullable(), z.boolean()]),
  z.array(z.tuple([cid, peer, peer, whole, whole])).max(movesMax),
  z.tuple([whole, whole])
])

function fieldsOfBalance(balance: AgreedBalance): readonly unknown[] {
  const { revision, state, reason, startedAt, endedAt, movesSince, disks, cursor, hasMoved, moves, failed, failedInRow } = balance
  return [
    revision,
    state,
    reason,
    [startedAt, endedAt, movesSince],
    disks.map(one => [one.peer, one.capacityBytes, one.usedBytes, one.garbageBytes, one.movedBytes, one.movedCopies, one.isCollected]),
    [cursor, hasMoved],
    moves.map(({ cid, from, to, bytes, holders }) => [cid, from, to, bytes, holders]),
    [failed, failedInRow]
  ]
}

/** The inverse of {@link fieldsOfBalance}; `undefined` if the fields are invalid. */
function balanceOfFields(fields: unknown): AgreedBalance | undefined {
  const read = shape.safeParse(fields)
  if (!read.success) return undefined
  const [revision, state, reason, [startedAt, endedAt, movesSince], disks, [cursor, hasMoved], moves, [failed, failedInRow]] = read.data
  return {
    revision,
    state,
    reason,
    startedAt,
    endedAt,
    movesSince,
    cursor,
    hasMoved,
    failed,
    failedInRow,
    disks: disks.map(([peer, capacityBytes, usedBytes, garbageBytes, movedBytes, movedCopies, isCollected]) => {
      return { peer, capacityBytes, usedBytes, garbageBytes, movedBytes, movedCopies, isCollected }
    }),
    moves: moves.map(([cid, from, to, bytes, holders]) => ({ cid, from, to, bytes, holders }))
  }
}

/**
 * Compares the rows of a state with its two running sums: the hash of the pins (`summary.ts`), and a checksum of all other rows. Unlike a
 * checksum in each row, a sum also shows that a row is missing.
 *
 * STORED(0.4.0): it keeps the checksum's row without updating it, also in snapshots. So the row names the applied index that it is valid for.
 * If the state has moved on without it, it starts again at zero, and the next scan stores the sum of the earlier rows as its *baseline*.
 */
import { crc32 } from 'node:zlib'
import { tryParse } from '../../src/errors.ts'
import { pins } from './pin-rows.ts'
import { StoreDamage } from './store/damage.ts'
import { key, keyText } from './store/keys.ts'
import { seal, unseal } from './store/seal.ts'
import type { Row, Rows, WriteOp } from './store/store.ts'
import { countKey, decodeSummary, hashKey, requestRowsVersion, type Summary, SummaryTally } from './summary.ts'

interface Checksum {
  /** The applied index at which `sum` was zero. */
  readonly since: number
  readonly sum: number
}

const checksumName = 'p/checksum'
const baselineName = 'p/baseline'
/** The rows that begin with the applied index, with Raft and with etcd. */
const positionNames = ['p/applied', 'p/revision']
/** These rows have checksums of their own, and are not part of the sum. */
const sealedNames: ReadonlySet<string> = new Set([checksumName, baselineName, ...positionNames, 'p/configuration', 'p/members'])
const checksumKeys = [checksumName, ...positionNames].map(name => key(name))

/** The row to store in one batch with `writes`, which bring the state to the applied index `index`. Reads must see all earlier batches. */
export async function checksumWrite(state: Pick<Rows, 'getMany'>, writes: readonly WriteOp[], index: number): Promise<WriteOp> {
  const lastWrites = new Map<string, WriteOp>()
  for (const write of writes) if (!write.isLocal && !hasPrefix(write.key, pins)) lastWrites.set(keyText(write.key), write)
  for (const name of sealedNames) lastWrites.delete(name)
  const summed = [...lastWrites.values()]
  const [stored, applied, revision, ...valuesBefore] = await state.getMany([...checksumKeys, ...summed.map(({ key }) => key)])
  let { since, sum } = checksumOf(stored, applied ?? revision)
  for (const [at, write] of summed.entries()) {
    const before = valuesBefore[at]
    if (before !== undefined) sum -= crcOf(write.key, before)
    if (write.type === 'put') sum += crcOf(write.key, write.value)
  }
  return { type: 'put', key: key(checksumName), value: seal([index, since, sum >>> 0]) }
}

/** Adds up all rows of one snapshot of a state. */
export class StateTally {
  readonly #pins = new SummaryTally()
  /** The few rows under `p/`, which say what the others must add up to. */
  readonly #totals = new Map<string, Uint8Array>()
  #sum = 0

  add(rows: readonly Row[]): void {
    for (const [row, value] of rows) {
      if (hasPrefix(row, pins)) this.#pins.add(row.subarray(pins.length), value)
      else this.#addOther(row, value)
    }
  }

  /** Why the rows cannot be those that were written; `undefined` if they match. */
  flaw(): string | undefined {
    try {
      for (const [name, value] of this.#totals) if (sealedNames.has(name)) unseal(value)
      return this.#pins.flaw(this.#summary()) ?? this.#checksumFlaw()
    } catch {
      return 'its checksums cannot be read'
    }
  }

  /** The row that gives a state without a flaw its baseline, if it needs one. */
  baselineWrite(): WriteOp | undefined {
    const { since, sum } = this.#checksum()
    // The backfill of the request index writes rows without updating the checksum.
    const awaitsBackfill = this.#summary().requestRows < requestRowsVersion
    if (awaitsBackfill || this.#baseline(since) !== undefined) return undefined
    return { type: 'put', key: key(baselineName), value: seal([since, (this.#sum - sum) >>> 0]) }
  }

  get isEmpty(): boolean {
    return this.#totals.size === 0
  }

  #addOther(row: Uint8Array, value: Uint8Array): void {
    if (hasPrefix(row, 'p/')) {
      this.#totals.set(keyText(row), value)
      if (sealedNames.has(keyText(row))) return
    }
    this.#sum = (this.#sum + crcOf(row, value)) >>> 0
  }

  #checksumFlaw(): string | undefined {
    const { since, sum } = this.#checksum()
    const baseline = this.#baseline(since)
    return baseline === undefined || (baseline + sum) >>> 0 === this.#sum ? undefined : 'its tables and indexes do not match their checksum'
  }

  #summary(): Summary {
    return decodeSummary(this.#totals.get(keyText(countKey)), this.#totals.get(keyText(hashKey)))
  }

  #checksum(): Checksum {
    const [applied, revision] = positionNames.map(name => this.#totals.get(name))
    return checksumOf(this.#totals.get(checksumName), applied ?? revision)
  }

  /** The sum of the rows at the applied index `index`, if it is known. */
  #baseline(index: number): number | undefined {
    if (index === 0) return 0
    const [storedIndex, sum] = numbersIn(this.#totals.get(baselineName))
    return storedIndex === index ? sum : undefined
  }
}

/** @throws StoreDamage */
function checksumOf(stored: Uint8Array | undefined, position: Uint8Array | undefined): Checksum {
  const [applied = 0] = numbersIn(position)
  const [index = 0, since = 0, sum = 0] = numbersIn(stored)
  if (index > applied) throw new StoreDamage('its applied index has gone back')
  return index === applied ? { since, sum } : { since: applied, sum: 0 }
}

/** @throws StoreDamage */
function numbersIn(row: Uint8Array | undefined): readonly number[] {
  const fields = row === undefined ? [] : tryParse(() => unseal(row))
  if (!Array.isArray(fields)) throw new StoreDamage('a row has a wrong checksum')
  return fields
}

function crcOf(row: Uint8Array, value: Uint8Array): number {
  const ofKey = crc32(row, row.length)
  // zlib returns 0 for a buffer without memory, which an empty value may or may not be.
  return value.length === 0 ? ofKey : crc32(value, ofKey)
}

/** @param prefix of two characters */
function hasPrefix(row: Uint8Array, prefix: string): boolean {
  return row[0] === prefix.charCodeAt(0) && row[1] === prefix.charCodeAt(1)
}

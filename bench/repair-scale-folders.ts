/** Writes the stores of peers that have agreed on `repair-scale-list.ts`. The rows are sorted, so the costs of the store are lower bounds. */
import { copyFileSync, linkSync, mkdirSync, readdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { appliedWrite } from '../cluster/consensus/log/marker.ts'
import { LogStorage } from '../cluster/consensus/log/storage.ts'
import { type Newcomer, toMember } from '../cluster/consensus/members/member-codec.ts'
import { nothing, pinKey, secondaryKeys } from '../cluster/state/pin-rows.ts'
import { Pinset } from '../cluster/state/pinset.ts'
import { encodePin } from '../cluster/state/record.ts'
import { KeySpaces } from '../cluster/state/store/key-spaces.ts'
import { key } from '../cluster/state/store/keys.ts'
import { openStore } from '../cluster/state/store/open-store.ts'
import type { Store, WriteOp } from '../cluster/state/store/store.ts'
import { hashOf, requestRowsVersion, writeSummary } from '../cluster/state/summary.ts'
import { type CopyRecord, Records } from '../cluster/tracker/records.ts'
import { batches } from '../src/runtime/batches.ts'
import type { Pin } from '../src/types.ts'
import { examplePin } from '../test/support/pins.ts'
import { cidAt, cidBytesAt, holdersOf, isDead, pinsHeldBy } from './repair-scale-list.ts'

interface Cluster {
  readonly pins: number
  readonly members: readonly Newcomer[]
  /** The data folders of the first members. Only these run and vote. */
  readonly folders: readonly string[]
}

const position = { index: 100_000, term: 1 }
const firstMs = Date.parse('2025-01-01')
const batchMax = 5_000
const copy: CopyRecord = {
  isOurs: true,
  isPinned: true,
  isDamaged: false,
  mode: 'recursive',
  version: position.index,
  generation: 0,
  timestamp: firstMs,
  error: '',
  name: ''
}
const failure: CopyRecord = {
  ...copy,
  isPinned: false,
  version: 0,
  attempts: 5,
  errorCode: 'not_provided',
  error: 'no block arrived for 120 s'
}

/** @param shared a folder for the rows that all peers have @returns the processor time of indexing the pins once, in milliseconds */
export async function writeFolders(cluster: Cluster, shared: string): Promise<number> {
  mkdirSync(shared, { mode: 0o700 })
  const indexMs = await writePins(cluster, shared)
  for (const [number, folder] of cluster.folders.entries()) {
    copyFolder(join(shared, 'leveldb'), join(folder, 'leveldb'))
    await using store = await openStore(folder, { engine: 'leveldb' })
    await writeRecords(store, cluster, number)
    await writeMembership(store, cluster, number)
  }
  rmSync(shared, { recursive: true })
  return indexMs
}

/** LevelDB never changes a table, so the copies share them. */
export function copyFolder(from: string, to: string): void {
  mkdirSync(to, { recursive: true, mode: 0o700 })
  for (const entry of readdirSync(from, { withFileTypes: true })) {
    const copy = entry.isDirectory() ? copyFolder : entry.name.endsWith('.ldb') ? linkSync : copyFileSync
    copy(join(from, entry.name), join(to, entry.name))
  }
}

async function writePins({ pins, members }: Cluster, folder: string): Promise<number> {
  await using store = await openStore(folder, { engine: 'leveldb' })
  const state = await KeySpaces.open(store)
  const write = async (rowOf: (pin: Pin, cid: Uint8Array) => readonly [Uint8Array | undefined, Uint8Array]): Promise<void> => {
    for (let from = 0; from < pins; from += batchMax) {
      const writes = Array.from({ length: Math.min(batchMax, pins - from) }, (_, at): WriteOp => {
        const [row = key(''), value] = rowOf(pinAt(from + at, members), cidBytesAt(from + at))
        return { type: 'put', key: row, value }
      })
      await store.write(state.current.writes(writes), { sync: false })
    }
  }
  // One range after the other, so that the engine has nothing to compact.
  for (const index of [0, 1]) await write((pin, cid) => [secondaryKeys(pin, cid)[index], nothing])
  let hash = 0n
  await write((pin, cid) => {
    const record = encodePin(pin)
    hash += hashOf(cid, record)
    return [pinKey(cid), record]
  })
  const summary = { count: pins, index: position.index, hash: BigInt.asUintN(128, hash), requestRows: requestRowsVersion }
  await store.write(state.current.writes(writeSummary(summary)), { sync: true })
  const pinset = new Pinset({ state, store, tables: [] })
  await pinset.start()
  const before = process.cpuUsage()
  await pinset.groups.build()
  const { user, system } = process.cpuUsage(before)
  return (user + system) / 1_000
}

/** Without its CID, which is not part of the rows' values. */
function pinAt(number: number, members: Cluster['members']): Pin {
  const allocations = holdersOf(number, members.length).flatMap(holder => members[holder]?.id ?? [])
  const name = `upload ${String(number).padStart(10, '0')}.car`
  const factors = { replicationMin: allocations.length, replicationMax: allocations.length }
  return { ...examplePin, ...factors, name, allocations: allocations.sort(), timestamp: firstMs + 250 * number, version: position.index }
}

async function writeRecords(store: Store, { pins, members }: Cluster, member: number): Promise<void> {
  const records = new Records(store)
  for await (const numbers of batches(pinsHeldBy(member, { pins, members: members.length }), batchMax))
    await records.write(numbers.map(number => ({ cid: cidAt(number), before: undefined, after: isDead(number) ? failure : copy })))
}

async function writeMembership(store: Store, { members, folders }: Cluster, member: number): Promise<void> {
  const [state, storage, nowMs] = [await KeySpaces.open(store), new LogStorage(store), Date.now()]
  const configuration = { members: members.map((one, number) => toMember(one, number < folders.length)) }
  const { id: nodeId } = members[member] as Newcomer // each folder is that of a member
  await storage.found({ clusterId: '5c'.repeat(16), nodeId }, configuration, { isReady: true, present: configuration, state })
  const scrub = {
    pass: 1,
    isRunning: false,
    startMs: nowMs,
    cursor: null,
    pins: 0,
    bytes: 0,
    marks: 0,
    last: { startMs: nowMs, endMs: nowMs }
  }
  const writes: WriteOp[] = [
    ...storage.truncationWrites(position),
    ...storage.writesFor({ entries: [], hardState: { term: 1, vote: null, commit: position.index } }),
    ...state.current.writes([appliedWrite(position)]),
    { type: 'put', key: key('p/scrub'), value: Buffer.from(JSON.stringify(scrub)) }
  ]
  await store.write(writes, { sync: true })
}

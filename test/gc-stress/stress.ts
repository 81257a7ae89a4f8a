/** One run: the load, the last reading of all that is owed, and the verdict. */
import { setTimeout as sleep } from 'node:timers/promises'
import { messageOf } from '../../src/errors.ts'
import { Random } from '../sim/random.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'
import { Auditor } from './auditor.ts'
import type { World } from './client.ts'
import { growthOf, type Member, openCluster, readCollections } from './cluster.ts'
import { Generator } from './generator.ts'
import { Ledger } from './ledger.ts'

export interface StressOptions {
  readonly seed: number
  readonly minutes: number
  /** Without it `auto_gc` is off, and any loss is an error of the model. */
  readonly collects: boolean
  readonly print: (line: string) => void
}

/** On a slow machine the load goes on for up to this time more, until every member has collected enough. */
const overtimeMs = 120_000
const progressMs = 30_000
const auditMs = 500
const failedShareMax = 0.1

/** @returns what is wrong, one line each */
export async function stress({ seed, minutes, collects, print }: StressOptions): Promise<readonly string[]> {
  const random = new Random(seed)
  await using cluster = await openCluster(random, { collects })
  const { members } = cluster
  const beganAt = Date.now()
  const stampOf = (at: number) => `${((at - beganAt) / 1_000).toFixed(2).padStart(7)} s`
  const say = (text: string) => print(`${stampOf(Date.now())} ${text}`)
  const ledger = new Ledger()
  const auditor = new Auditor({ members, ledger, say, stampOf })
  let named = 0
  const newName = (prefix: string) => `${prefix}-${++named}`
  const world: World = { cluster, ledger, auditor, pins: new Map(), trash: [], changing: new Set(), folders: [], newName }
  const generator = new Generator(world, random.fork())
  print(`Seed ${seed}: ${cluster.description}`)

  const endsAt = beganAt + minutes * 60_000
  const hasCollectedEnough = (member: Member) => {
    const freeing = readCollections(member).filter(({ blocks }) => blocks > 0)
    return !collects || (freeing.length >= 2 + minutes && freeing.some(({ endedAt }) => endedAt > endsAt - minutes * 15_000))
  }
  let isOver = false
  const watch = async (): Promise<void> => {
    for (let saidAt = beganAt; !isOver; await sleep(auditMs)) {
      await auditor.check(random.any([...ledger.debts].slice(random.chance(0.7) ? -30 : 0)))
      const now = Date.now()
      isOver = now > endsAt && (now > endsAt + overtimeMs || auditor.losses.length > 0 || members.every(hasCollectedEnough))
      if (now - saidAt < progressMs) continue
      saidAt = now
      say(progressOf(world, generator))
    }
  }
  // A long run can take its time, and leaves the processor to others.
  await Promise.all([watch(), generator.run(minutes > 10 ? 4 : 8, () => isOver, say)])
  const findings = members.filter(member => !hasCollectedEnough(member)).map(({ name }) => `${name} has hardly collected`)
  say('the load has ended')
  findings.push(...(await checkAtEnd(world, { collects })))

  for (const [name, { confirmed, failed, lastFailure }] of generator.counts)
    print(`${name.padEnd(38)} ${String(confirmed).padStart(5)}${failed > 0 ? `, and ${failed} failed, the last ${lastFailure}` : ''}`)
  for (const member of members) {
    const { bytes, fits } = await growthOf(member)
    print(`${collectionsOf(member)}; it has grown by ${(bytes / 1e6).toFixed(1)} MB`)
    if (collects && !fits) findings.push(`${member.name} has filled up`)
    if (!member.daemon.process.isRunning) findings.push(`${member.name} has ended: ${member.daemon.process.output.slice(-1_000)}`)
  }
  say(progressOf(world, generator))
  const { confirmed, failed } = totalsOf(generator)
  if (failed > failedShareMax * (confirmed + failed)) findings.push(`${failed} of ${confirmed + failed} steps have failed`)
  return [...auditor.losses.map(({ text }) => text.split('\n', 1).join()), ...findings]
}

/** Reads everything twice: at once, and after the copies have arrived and the collections have taken what lay there only by luck. */
async function checkAtEnd({ cluster: { members }, ledger, auditor }: World, { collects }: { collects: boolean }): Promise<string[]> {
  const checkAll = async () => {
    for (const debt of [...ledger.debts]) await auditor.check(debt)
  }
  await checkAll()
  // Lost content never arrives.
  if (auditor.losses.length > 0) return []
  const daemons = members.map(({ daemon }) => daemon)
  const findings = await settled(daemons, { timeoutMs: overtimeMs }).then(
    () => [],
    error => [messageOf(error)]
  )
  const settledAt = Date.now()
  const hasCollected = (member: Member) => readCollections(member).some(({ endedAt, tookMs }) => endedAt - tookMs > settledAt)
  // A member that does not collect has been reported already.
  if (collects) await until('every member collects again', () => members.every(hasCollected), 20_000).catch(() => {})
  await checkAll()
  return findings
}

function progressOf({ cluster, ledger, auditor, pins }: World, generator: Generator): string {
  const { confirmed, failed } = totalsOf(generator)
  const collections = cluster.members.map(member => readCollections(member).filter(({ blocks }) => blocks > 0).length).join('/')
  return `${confirmed} steps, ${failed} failed, ${pins.size} pins, ${ledger.debts.size} debts, ${auditor.reads} read back, ${collections} collections, ${auditor.losses.length} losses`
}

function collectionsOf(member: Member): string {
  const all = readCollections(member)
  const failures = all.flatMap(({ failure }) => failure ?? [])
  const sumOf = (field: 'blocks' | 'tookMs') => all.reduce((sum, collection) => sum + collection[field], 0)
  const failed = failures.length > 0 ? `, ${failures.length} failed (the last: ${failures.at(-1)})` : ''
  return `${member.name}: ${all.length} collections have freed ${sumOf('blocks')} blocks in ${Math.round(sumOf('tookMs') / 1_000)} s${failed}`
}

function totalsOf({ counts }: Generator): { confirmed: number; failed: number } {
  const sumOf = (field: 'confirmed' | 'failed') => counts.values().reduce((sum, count) => sum + count[field], 0)
  return { confirmed: sumOf('confirmed'), failed: sumOf('failed') }
}

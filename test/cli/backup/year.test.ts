/** A year of the shipped unit's commands, with nobody watching; ten weeks outside of the long run. `SEED=7` gives another year. */
import assert from 'node:assert/strict'
import { renameSync } from 'node:fs'
import { test } from 'node:test'
import { Meter } from '../../../cli/backup/meter.ts'
import { restoreSnapshot } from '../../../cli/backup/restore.ts'
import type { Cid } from '../../../src/types.ts'
import { Random } from '../../sim/random.ts'
import { BackupNights } from '../../support/backup-nights.ts'
import { Content, MemoryTarget, refusing } from '../../support/backup-world.ts'
import { ContentCluster } from '../../support/content-cluster.ts'
import { isLongRun } from '../../support/long-run.ts'
import { peerIds } from '../../support/peer-ids.ts'
import { examplePin } from '../../support/pins.ts'
import { advised } from '../../support/remedies.ts'

const seed = Number(process.env.SEED ?? 1)
const holder = peerIds[0] ?? assert.fail()
const leafBytes = 4_000
/** In `corruptNights`, a pin is corrupt in the cluster for longer than the daily snapshots reach. */
const { nightCount, faultCount, massUnpinNight, takedownNight, corruptNights, rotNights } = isLongRun
  ? {
      nightCount: 365,
      faultCount: 12,
      massUnpinNight: 100,
      takedownNight: 200,
      corruptNights: { from: 240, to: 270 },
      rotNights: [40, 150, 300]
    }
  : { nightCount: 70, faultCount: 4, massUnpinNight: 18, takedownNight: 35, corruptNights: { from: 45, to: 64 }, rotNights: [2] }

/** Each fault lasts until its result is disposed of, and `health` must then give this cause. */
const faults = {
  unmounted: {
    cause: /suddenly empty/,
    begin: ({ nights }) => mount(nights, new MemoryTarget({ before: ({ verb }) => assert.notEqual(verb, 'put') }))
  },
  unreadable: {
    cause: /cannot be read/,
    begin: ({ nights }) => mount(nights, nights.disk.through(refusing('unreadable', ({ verb }) => verb === 'get')))
  },
  full: {
    cause: /is full/,
    begin({ nights, random }) {
      let room = random.below(4)
      return mount(
        nights,
        nights.disk.through(refusing('full', ({ verb, name }) => verb === 'put' && !name.startsWith('locks/') && room-- <= 0))
      )
    }
  },
  'no passphrase': {
    cause: /its output says why/,
    begin({ nights: { passphraseFile } }) {
      renameSync(passphraseFile, `${passphraseFile}.away`)
      return { [Symbol.dispose]: () => renameSync(`${passphraseFile}.away`, passphraseFile) }
    }
  }
} satisfies Record<string, { cause: RegExp; begin(year: Year): Disposable }>
type Fault = keyof typeof faults

function mount(nights: BackupNights, target: MemoryTarget): Disposable {
  nights.mounted = target
  return { [Symbol.dispose]: () => void (nights.mounted = nights.disk) }
}

/** The cluster's users, and what they expect of the backup. */
class Year {
  readonly nights: BackupNights
  readonly random = new Random(seed)
  readonly content = new Content()
  /** The pins with content, each with its one leaf. */
  readonly leaves = new Map<Cid, Cid>()
  /** The pins with content that the cluster had, by snapshot. */
  readonly expected = new Map<string, ReadonlySet<Cid>>()
  readonly erased = new Set<Cid>()

  constructor(nights: BackupNights) {
    this.nights = nights
    nights.cluster.peers.splice(0, 2, holder)
  }

  add(name: string): Cid {
    const { content, nights } = this
    const leaf = content.leaf(name, leafBytes)
    const cid = content.node([leaf])
    for (const block of [leaf, cid]) nights.cluster.blocks.of(holder).set(block, content.blocks.get(block) ?? assert.fail())
    nights.cluster.add({ ...examplePin, cid, name, replicationMin: 1, replicationMax: 1, allocations: [holder] })
    this.leaves.set(cid, leaf)
    return cid
  }

  addDead(name: string): void {
    const { cluster } = this.nights
    const cid = new Content().leaf(name)
    cluster.add({ ...examplePin, cid, name, replicationMin: 1, replicationMax: 1, allocations: [holder] })
    cluster.copies.set(`${holder} ${cid}`, 'pin_error')
    cluster.arriving.add(cid)
  }

  remove(cid: Cid): void {
    this.leaves.delete(cid)
    this.nights.cluster.pins.delete(cid)
    this.nights.cluster.collect()
  }

  leafOf(cid: Cid): Cid {
    return this.leaves.get(cid) ?? assert.fail()
  }

  packsWith(text: string): readonly string[] {
    return this.nights.disk.names('packs/').filter(name => this.nights.disk.bytesOf(name).includes(text))
  }

  /** Restores each snapshot that is listed as complete into an empty cluster. @returns their ids */
  async verifyRestores(isChosen: (id: string) => boolean = () => true): Promise<readonly string[]> {
    const { machine, disk } = this.nights
    await using repository = await machine.open(disk, 'restore')
    const complete = repository.snapshots.filter(({ id, state }) => state === 'complete' && isChosen(id))
    for (const snapshot of complete) {
      const fresh = new ContentCluster()
      await restoreSnapshot(fresh.api, repository, snapshot, {
        prefix: '',
        cids: [],
        meter: new Meter(machine.clock),
        onState() {},
        onUnrestored() {}
      })
      const whole = new Set(fresh.pins.keys().filter(cid => fresh.isPinned(cid)))
      assert.deepEqual(whole, this.expected.get(snapshot.id)?.difference(this.erased), snapshot.id)
      assert.equal(fresh.pins.size, snapshot.pins - snapshot.erasedPins)
    }
    return complete.map(({ id }) => id)
  }
}

/** The faults take turns, and last one, two or three nights. */
function scheduleFaults(random: Random): ReadonlyMap<number, Fault> {
  const kinds = Object.keys(faults) as Fault[]
  const schedule = new Map<number, Fault>()
  const periodNights = Math.floor(nightCount / faultCount)
  for (let period = 0; period < faultCount; period++) {
    const first = periodNights * period + 5 + random.below(periodNights - 10)
    for (let night = first; night <= first + (period % 3); night++) schedule.set(night, kinds[period % kinds.length] ?? assert.fail())
  }
  return schedule
}

/** @returns the figures of the year */
async function passYear(): Promise<string> {
  await using nights = new BackupNights(seed)
  await nights.start()
  const year = new Year(nights)
  const { cluster, disk, machine } = nights
  const schedule = scheduleFaults(year.random)
  const archive = Array.from({ length: 10 }, (_, at) => year.add(`archive ${at}`))
  const unlawful = year.add('unlawful')
  year.add('permanent')
  const passing: Cid[] = []
  let [latest, beforeAccident, corrupt] = ['', '', unlawful]
  let [failedNights, lacksPin, damage, damagesFound, bytesMax] = [0, false, 'none' as 'none' | 'hidden' | 'found', 0, 0]

  const passDay = async (night: number) => {
    passing.push(year.add(`day ${night}`))
    if (passing.length > 2) year.remove(passing.shift() ?? assert.fail())
    if (night % 120 === 3) year.addDead(`dead ${night}`)
    if (night === massUnpinNight) {
      beforeAccident = latest
      for (const cid of archive) year.remove(cid)
    }
    if (night === takedownNight) {
      const leaf = year.leafOf(unlawful)
      cluster.denied.add(leaf)
      year.remove(unlawful)
      year.erased.add(unlawful)
      assert.equal(await nights.run('backup', 'erase', nights.path, leaf, '--yes'), 0, nights.printed)
    }
    if (night === corruptNights.from) cluster.blocks.of(holder).set(year.leafOf((corrupt = year.add('corrupt'))), Buffer.alloc(leafBytes))
    if (night === corruptNights.to) year.remove(corrupt)
    if (rotNights.includes(night)) {
      for (const name of year.packsWith('permanent')) disk.flip(name, disk.bytesOf(name).indexOf('permanent'))
      damage = 'hidden'
    }
  }

  const passNight = async (night: number) => {
    const fault = schedule.get(night)
    using _fault = fault && faults[fault].begin(year)
    const [created, pruned, checked] = await nights.night()
    const { codes, text } = await nights.health()
    const context = `night ${night}, ${fault ?? 'no fault'}:\n${nights.printed}${text}`
    failedNights = fault ? failedNights + 1 : 0
    if (fault) assert.match(text, faults[fault].cause, context)
    else {
      lacksPin = night >= corruptNights.from && night < corruptNights.to
      latest = /The snapshot (\S+) is (complete|INCOMPLETE)/.exec(nights.printed)?.[1] ?? assert.fail(context)
      year.expected.set(latest, new Set(year.leaves.keys()))
      if (damage === 'found') damage = 'none'
      if (damage === 'none') assert.deepEqual([pruned, checked], [0, lacksPin ? 3 : 0], context)
    }
    if (damage === 'hidden' && /has 1 damaged pin/.test(nights.printed)) [damage, damagesFound] = ['found', damagesFound + 1]
    assert.equal(created, fault === 'no passphrase' ? 2 : fault ? 1 : lacksPin ? 3 : 0, context)
    const problems = {
      'backup-damaged': damage === 'found',
      'backup-failed': fault || pruned !== 0,
      'backup-incomplete': lacksPin,
      'backups-stopped': failedNights > 2
    }
    assert.deepEqual(
      codes,
      Object.entries(problems).flatMap(([code, isDue]) => (isDue ? code : [])),
      context
    )
  }

  for (let night = 1; night <= nightCount; night++) {
    await passDay(night)
    await passNight(night)
    // Nothing can know of a flipped byte until a check has read its pack.
    if (damage !== 'hidden') await year.verifyRestores(id => id === latest || night % 60 === 0)
    bytesMax = Math.max(
      bytesMax,
      disk.files.values().reduce((sum, { bytes }) => sum + bytes.length, 0)
    )
    disk.calls.length = 0
  }

  const restored = await year.verifyRestores()
  assert.ok(restored.includes(beforeAccident) && archive.every(cid => year.expected.get(beforeAccident)?.has(cid)))
  assert.ok((await machine.list(disk)).length <= 14 + 8 + 12 + 1)
  assert.ok(year.packsWith('day ').length < year.expected.size, 'packs of removed snapshots are deleted')
  if (isLongRun) assert.ok(bytesMax < (nightCount * leafBytes) / 3, 'the target never holds a third of what was saved')
  assert.deepEqual([year.packsWith('unlawful'), damagesFound], [[], rotNights.length])
  assert.match((await nights.health()).text, /keeps 1 snapshot from before a large drop/)
  return `${year.expected.size} snapshots made, ${restored.length} left and restored; at most ${bytesMax} bytes`
}

// The year passes before the first test is declared, because from then on the runner's async hooks slow every promise down.
const figures = passYear()
await Promise.allSettled([figures])

test(`${nightCount} nights lose nothing, stay bounded, and show each bad night in health (seed ${seed})`, async t =>
  t.diagnostic(await figures))

test('damage that was only a read error is cleared by the next check, however small its share', async () => {
  await using nights = new BackupNights(seed)
  await nights.start()
  new Year(nights).add('letter')
  await nights.night()
  const check = async (share: string) => [
    await nights.run('backup', 'check', nights.path, '--share', share),
    ...(await nights.health()).codes
  ]
  nights.mounted = nights.disk.through(refusing('unreadable', ({ name }) => name.endsWith('.car')))
  assert.deepEqual(await check('100%'), [1, 'backup-damaged'])
  nights.mounted = nights.disk
  assert.deepEqual(await check('0.0001%'), [0])
})

test('a replaced disk needs --new-target once, and a retired target can be forgotten', async () => {
  await using nights = new BackupNights(seed)
  await nights.start()
  assert.deepEqual(await nights.night(), [0, 0, 0])
  nights.disk.files.clear()
  assert.deepEqual([await nights.night(), nights.disk.files.size], [[1, 1, 1], 0])
  assert.equal(await nights.run('backup', 'create', `${nights.path}/`, '--new-target'), 0)
  assert.deepEqual([await nights.night(), (await nights.health()).codes], [[0, 0, 0], []])

  nights.machine.clock.jump(3 * 86_400_000)
  assert.equal(await nights.run('backup', 'create', `${nights.path}-2`), 0)
  assert.deepEqual((await nights.health()).codes, ['backups-stopped'])
  assert.equal(await nights.run('backup', 'expect', 'never', '--target', nights.path), 0)
  assert.deepEqual((await nights.health()).codes, [])

  nights.machine.clock.jump(3 * 86_400_000)
  const { codes, text } = await nights.health()
  assert.deepEqual(codes, ['backups-stopped'])
  assert.equal(await nights.run(...advised(text, 'flotilla backup expect', { '<duration|never>': '8d' })), 0)
  assert.deepEqual((await nights.health()).codes, [])
})

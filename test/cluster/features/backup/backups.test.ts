/** Saving and restoring the agreed state beside the pins, from the command's functions down to a real store. Names: test/model and test/e2e. */
import assert from 'node:assert/strict'
import { readFile } from 'node:fs/promises'
import { test } from 'node:test'
import { reportBackup } from '../../../../cli/backup/report.ts'
import { fetchState, type OpenStateOptions, openState } from '../../../../cli/backup/saved-state.ts'
import { backupProblems, backupStatus } from '../../../../cluster/features/backup/backup-problems.ts'
import { backupTable, restoresMax } from '../../../../cluster/features/backup/backup-table.ts'
import { BackupLedger } from '../../../../cluster/features/backup/ledger.ts'
import { Reports, targetsMax } from '../../../../cluster/features/backup/reports.ts'
import { Restoration, type RestoreParts } from '../../../../cluster/features/backup/restore.ts'
import { saveState as readState } from '../../../../cluster/features/backup/save.ts'
import { tables } from '../../../../cluster/features/features.ts'
import { publicationTable } from '../../../../cluster/features/followers/publication-table.ts'
import { SigningKey } from '../../../../cluster/features/ipns/keys.ts'
import { newName } from '../../../../cluster/features/names/name-edits.ts'
import { denyTable } from '../../../../cluster/features/takedown/deny-table.ts'
import { RowWriter, type RowWriterParts } from '../../../../cluster/peers/row-writer.ts'
import { classifyRows } from '../../../../cluster/state/agreed-rows.ts'
import { tableOperation } from '../../../../cluster/state/operations.ts'
import { type AgreedToken, digestOf, removingHash } from '../../../../cluster/state/tables/tokens.ts'
import { emptied, type SavedName, savedStateJson } from '../../../../src/api/backup.ts'
import type { ClusterApi } from '../../../../src/api/cluster-api.ts'
import { isFault } from '../../../../src/errors.ts'
import { Secret } from '../../../../src/secret.ts'
import { multihashOf } from '../../../../src/text/codec.ts'
import type { Cid } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { counterTable, scratchTable } from '../../../support/example-table.ts'
import { examplePin } from '../../../support/pins.ts'
import { PinsetWorld } from '../../../support/pinset-world.ts'
import { testCluster } from '../../../support/test-cluster.ts'

const dayMs = 86_400_000
const startMs = Date.parse('2026-05-11T10:00:00Z')
const passphrase = new Secret('correct horse battery')
const seed = new Uint8Array(32).fill(7)
const ann: AgreedToken = {
  ...{ name: 'ann', hash: 'a'.repeat(64), may: 'pin', prefix: 'ann/', expireAt: startMs + 90 * dayMs, pinsMax: 5, bytesMax: 1e9 },
  ...{ createdAt: startMs - 1, createdBy: 'boss', copiesMax: 2, previous: { hash: 'b'.repeat(64), until: startMs + dayMs } }
}
const bob: AgreedToken = { ...ann, name: 'bob', hash: 'c'.repeat(64), prefix: 'bob/' }
const rule = { cid: testCid('phishing'), reason: 'case 7', createdAt: startMs - 2, createdBy: 'boss' }
const books = {
  ...{ name: 'books', seed, prefix: 'ann/', metadata: { tier: 'gold' }, hasNames: true, addresses: ['https://archive.example'] },
  ...{ createdAt: startMs - 3, createdBy: 'boss', list: null }
}

/** A cluster of one store. All have the same id, as those with the same `init_peerset` do. */
class Cluster implements AsyncDisposable {
  readonly world: PinsetWorld
  readonly api: Pick<ClusterApi, 'saveState' | 'restoreState' | 'reportBackup' | 'expectBackups'>
  readonly ledger: BackupLedger
  readonly rows: RowWriter
  readonly parts: RestoreParts
  nowMs = startMs
  /** What a search for a denied block finds. */
  search = { found: 0, unindexed: 0 }

  private constructor(world: PinsetWorld) {
    this.world = world
    let last: Promise<unknown> = Promise.resolve()
    const apply = async (data: Uint8Array) => {
      const { writes, committed, results } = await world.pinset.apply([{ index: ++world.index, data }])
      await world.store.write(world.state.current.writes(writes), { sync: false })
      committed()
      return { index: world.index, result: results[0] }
    }
    const self = this
    const shared = {
      pinset: world.pinset,
      marks: { since: undefined },
      consensus: {
        propose: (data: Uint8Array) => (last = last.then(() => apply(data))),
        readBarrier: async () => {},
        status: () => ({ clusterId: 'same' })
      },
      capabilities: { allows: () => true, require: () => {} },
      rules: {
        async *preview() {
          yield { pins: [], ...self.search, unsearched: [], done: true }
        }
      },
      ...{ nowMs: () => this.nowMs, requireState: () => {}, emit: () => {} }
    } as unknown as RestoreParts & RowWriterParts & Pick<PinsetWorld, 'pinset'>
    const ledger = new BackupLedger(shared)
    this.ledger = ledger
    this.rows = new RowWriter(shared)
    this.parts = shared
    const reports = new Reports({ ...shared, ledger, rows: this.rows })
    this.api = {
      saveState: options => readState({ ...shared, ledger, isCutOff: () => false }, options),
      restoreState: (page, options) =>
        new Restoration({ ...shared, ledger, rows: this.rows, objectionToRow: () => undefined }, page, options).run(),
      reportBackup: report => reports.report(report),
      expectBackups: (withinMs, options) => reports.expect(withinMs, options)
    }
  }

  static async empty(known = [...tables, counterTable, scratchTable]): Promise<Cluster> {
    return new Cluster(await PinsetWorld.open(known))
  }

  static async filled(): Promise<Cluster> {
    const cluster = await Cluster.empty()
    for (const token of [ann, bob, { ...bob, name: 'gone', hash: removingHash }]) await cluster.setToken(token.name, token)
    await cluster.setRule(rule)
    await cluster.world.apply(tableOperation(publicationTable, { verb: 'add', publication: books }))
    return cluster
  }

  get pinset() {
    return this.world.pinset
  }

  get contents(): string {
    const { tokens } = this.pinset
    const denyRules = this.pinset.table(denyTable)
    const publications = this.pinset.table(publicationTable)
    return [...[...tokens.byName.keys()].sort(), ...[...denyRules.values()].map(({ reason }) => reason), ...publications.keys()].join(', ')
  }

  get problems(): readonly string[] {
    return backupProblems(this.parts).map(({ code }) => code)
  }

  setToken(name: string, token: AgreedToken | null): Promise<void> {
    const before = this.pinset.tokens.byName.get(name)
    return this.world.apply({ type: 'token', change: { verb: 'swap', name, basedOn: before ? digestOf(before) : null, token } })
  }

  setRule(set: typeof rule | null): Promise<void> {
    return this.world.apply(tableOperation(denyTable, { multihash: multihashOf(rule.cid), rule: set }))
  }

  async revokeAll(): Promise<void> {
    await this.setToken('ann', null)
    await this.setRule(null)
    await this.world.apply(tableOperation(publicationTable, { verb: 'remove', name: 'books' }))
  }

  async save(options: Parameters<typeof fetchState>[1] = {}): Promise<unknown> {
    return JSON.parse(JSON.stringify((await fetchState(this.api, options)).document))
  }

  async restore(document: unknown, options: OpenStateOptions = {}, { hasFailed = false } = {}) {
    const state = await openState(document, options)
    const both = [
      await state.restoreBefore(this.api),
      await state.restoreAfter(this.api, { isRestored: async (_: Cid) => true, hasFailed })
    ]
    return { text: both.flatMap(({ lines }) => lines).join('\n'), isWhole: both.every(({ isWhole }) => isWhole) }
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.world[Symbol.asyncDispose]()
  }
}

function withPassphrase(text: string): Disposable {
  process.env.FLOTILLA_BACKUP_PASSPHRASE = text
  return { [Symbol.dispose]: () => void delete process.env.FLOTILLA_BACKUP_PASSPHRASE }
}

test('for every kind of agreed row, the reference says whether a backup saves it', async () => {
  // Rows that share a letter, such as those of the trash, are one kind. Indexes are derived, and not agreed.
  const decided = {
    s: 'pins',
    b: 'tokens',
    D: 'deny rules',
    h: 'published pinsets',
    N: 'names',
    z: 'the trash',
    i: 'invitations',
    f: 'invitations',
    a: 'removed peers',
    o: 'cordon',
    y: 'idempotency keys',
    e: 'quota counters',
    L: 'a balance',
    B: 'the record of backups'
  }
  const isAgreed = (letter: string) => {
    try {
      return Boolean(classifyRows([{ key: Buffer.from(`${letter}/x`), value: null, index: 1 }], tables))
    } catch (error) {
      return !String(error).includes('of a kind that this version does not know')
    }
  }
  const letters = Array.from({ length: 94 }, (_, at) => String.fromCharCode(33 + at)).filter(isAgreed)
  assert.deepEqual(letters, Object.keys(decided).sort(), 'decide whether a backup saves the new kind: cluster/features/backup/')
  const page = await readFile(new URL('../../../../docs/reference/backup-format.md', import.meta.url), 'utf8')
  for (const words of Object.values(decided)) assert.match(page, new RegExp(`^\\| [^|]*${words}[^|]* \\| (yes|no) \\|`, 'm'))
})

test('an empty cluster gets tokens, rules and lists as they were, once; keys are saved only under the passphrase', async () => {
  await using old = await Cluster.filled()
  await using next = await Cluster.empty()
  const document = await old.save({ passphrase })
  for (const form of ['base64', 'hex'] as const)
    assert.ok(!JSON.stringify(document).includes(Buffer.from(seed).toString(form).slice(0, 20)))
  await assert.rejects(next.restore(document), /has encrypted keys: give --passphrase-file, or --without-keys/)
  {
    using _ = withPassphrase('wrong horse battery')
    await assert.rejects(next.restore(document), /passphrase does not open the keys/)
  }
  using _ = withPassphrase(passphrase.reveal())
  assert.match(
    (await next.restore(document, { isTrial: true })).text,
    /^Would restore: 1 deny rule, 2 tokens\.\nWould restore: 1 published/
  )
  assert.equal(next.world.index, 0)

  assert.match((await next.restore(document)).text, /revoked after 2026-05-11T10:00:00Z are valid again/)
  assert.deepEqual([...next.pinset.tokens.byName.values()], [ann, bob])
  assert.deepEqual([...next.pinset.table(denyTable).values()], [rule])
  assert.deepEqual([...next.pinset.table(publicationTable).values()], [books])
  assert.deepEqual(await next.restore(document), {
    text: 'Already there: 1 deny rule, 2 tokens.\nAlready there: 1 published pinset.',
    isWhole: true
  })
})

test('without a passphrase both commands say that keys are missing, and a list gets a new link, once', async () => {
  await using old = await Cluster.filled()
  await using next = await Cluster.empty()
  const { document, notes } = await fetchState(old.api, {})
  assert.match(notes.join(), /^1 private key left out/)
  const { text, isWhole } = await next.restore(document)
  const id = new SigningKey(next.pinset.table(publicationTable).get('books')?.seed ?? seed).ipnsName
  assert.notEqual(id, new SigningKey(seed).ipnsName)
  assert.ok(isWhole && text.includes(`its followers need the new link ${id}@`), text)
  assert.match((await next.restore(document)).text, /Already there: 1 published pinset/)
})

test('what was revoked after the backup stays so: in the saved cluster, in a restored one, and in one restored from that', async () => {
  await using first = await Cluster.filled()
  await using second = await Cluster.empty()
  await using third = await Cluster.empty()
  const document = await first.save()
  await second.restore(document)
  for (const cluster of [first, second]) await cluster.revokeAll()
  await second.setToken('bob', { ...bob, hash: 'd'.repeat(64) })
  second.nowMs += dayMs
  await third.restore(await second.save())
  for (const cluster of [first, second, third]) {
    const before = cluster.contents
    const { text, isWhole } = await cluster.restore(document)
    assert.deepEqual([cluster.contents, isWhole], [before, true])
    assert.equal(text.match(/was left out, because it was removed/g)?.length, 3, text)
    await cluster.restore(document, { bringBackRemoved: true })
    assert.match(cluster.contents, /^ann, bob, .*case 7, books$/)
  }
  assert.equal(second.pinset.tokens.byName.get('bob')?.hash, 'd'.repeat(64), 'a rotated secret never comes back')
})

test('a prefix saves and restores only its own tokens, and a whole restore can follow', async () => {
  await using old = await Cluster.filled()
  await using next = await Cluster.empty()
  await using other = await Cluster.empty()
  await other.restore(await old.save({ prefix: 'bob/', passphrase }))
  assert.equal(other.contents, 'bob')
  const document = await old.save()
  await next.restore(document, { isOneCid: true })
  assert.equal(next.contents, 'case 7')
  await next.restore(document, { prefix: 'ann/' })
  assert.equal(next.contents, 'ann, case 7')
  await next.setToken('ann', null)
  await next.restore(document)
  assert.equal(next.contents, 'bob, case 7, books')
})

test('another running cluster loses nothing: its token, its key and its pins stay, and the restore fails', async () => {
  await using old = await Cluster.filled()
  await using other = await Cluster.empty()
  const own = { ...ann, hash: 'e'.repeat(64), createdAt: 5 }
  await other.setToken('ann', own)
  await other.world.apply(
    tableOperation(publicationTable, { verb: 'add', publication: { ...books, seed: seed.map(() => 1), createdAt: 5 } })
  )
  await other.world.merge(examplePin)
  const document = await old.save()
  for (const [search, reason] of [
    [{ found: 1, unindexed: 0 }, /would take down pins/],
    [{ found: 0, unindexed: 1 }, /not all pins of this cluster could be searched/]
  ] as const) {
    other.search = search
    const { text, isWhole } = await other.restore(document, { bringBackRemoved: true })
    for (const words of [reason, /token ann is another one here/, /pinset books has another key here/]) assert.match(text, words)
    assert.deepEqual([isWhole, other.contents, other.pinset.tokens.byName.get('ann')], [false, 'ann, bob, books', own])
  }
  other.search = { found: 0, unindexed: 0 }
  await other.restore(document, { bringBackRemoved: true })
  assert.equal(other.contents, 'ann, bob, case 7, books')
})

test('a deny rule that could not be added is tried again, and a restore is at its end only when nothing is left to do', async () => {
  await using old = await Cluster.filled()
  await using next = await Cluster.empty()
  const continues = async () => (await fetchState(next.api, {})).continues
  await next.world.merge(examplePin)
  const document = await old.save()
  next.search = { found: 0, unindexed: 1 }
  for (const _ of [1, 2]) assert.deepEqual([(await next.restore(document)).isWhole, await continues()], [false, []])
  next.search = { found: 0, unindexed: 0 }
  await next.restore(document, { prefix: 'ann/' })
  await next.restore(document, {}, { hasFailed: true })
  assert.deepEqual([next.contents, await continues()], ['ann, bob, case 7, books', []])
  await next.restore(document)
  assert.deepEqual(await continues(), [old.pinset.table(backupTable)?.origin])
})

test('customers are restored one by one, and a cluster that no longer knows what it has had says so', async () => {
  await using old = await Cluster.filled()
  await using next = await Cluster.empty()
  const document = await old.save()
  for (let at = 0; at < 40; at++) await next.restore(document, { prefix: `${at}/` })
  await next.restore(document, { prefix: 'ann/' })
  assert.deepEqual([next.contents, next.pinset.table(backupTable)?.restores.length], ['ann, case 7', 1 + 2 * 41])
  const entry = next.pinset.table(backupTable)?.restores.find(({ kind }) => kind === 'token') ?? assert.fail()
  const restores = Array.from({ length: restoresMax }, (_, at) => ({ ...entry, prefix: `${at}/` }))
  await next.ledger.change(row => ({ ...row, restores }), {})
  await next.restore(document, { prefix: 'other/' })
  for (const _ of [1, 2]) {
    const { text, isWhole } = await next.restore(document)
    assert.ok(!isWhole && /token bob was left out, because too many prefixes/.test(text), text)
  }
})

test('an earlier state brings back no secret that a later one has revoked or rotated', async () => {
  await using old = await Cluster.filled()
  await using next = await Cluster.empty()
  await old.setToken('cat', { ...bob, name: 'cat', hash: 'f'.repeat(64), prefix: 'cat/' })
  const document = await old.save()
  await old.setToken('ann', null)
  const whole = { id: 'S2', document: await old.save(), hadAllTokens: true }
  await old.setToken('bob', { ...bob, hash: 'd'.repeat(64) })
  const later = [{ id: 'S3', document: await old.save({ prefix: 'bob/' }), hadAllTokens: true }, whole]
  const { text, isWhole } = await next.restore(document, { later })
  assert.match(text, /token ann is not restored, because the snapshot S2 .*token bob is not restored, because the snapshot S3 has another/s)
  assert.deepEqual([isWhole, next.contents], [false, 'cat, case 7, books'])
  assert.ok((await old.restore(document, { later })).isWhole, 'a cluster that has the new secret lacks nothing')
  await next.restore(document, { later, bringBackRemoved: true })
  assert.equal(next.contents, 'ann, bob, cat, case 7, books')
})

test('a name whose content was missing gets its version from the next restore', async () => {
  const api = await testCluster()
  const made = { createdAt: startMs - 1, createdBy: '' }
  const { id: _, key: __, record: ___, revision: ____, ...blank } = newName('books', made)
  const versions = [{ number: 1, cid: testCid('site'), path: '', message: '', ...made }]
  const name: SavedName = { ...blank, ipns: new SigningKey(seed).ipnsName, versions, current: 1, lastNumber: 1 }
  const document = { version: 1, ...savedStateJson.write({ ...emptied({ origins: ['a'], takenAt: startMs, prefix: '' }), names: [name] }) }
  const restore = async (isThere: boolean) => {
    const { isWhole } = await (await openState(document, {})).restoreAfter(api, { isRestored: async () => isThere })
    const restored = await api.name('books')
    return [isWhole, restored?.current, Boolean(restored?.validUntil)]
  }
  assert.deepEqual(await restore(false), [false, null, false])
  assert.deepEqual(await restore(false), [false, null, false])
  assert.deepEqual(await restore(true), [true, 1, true])
})

test('lists go on above every number that the lost cluster can have signed, also if its numbers were ahead of the clock', async () => {
  await using old = await Cluster.filled()
  await using next = await Cluster.empty()
  const sequence = 2 * (startMs / 1_000)
  const list = { root: testCid('list'), record: Uint8Array.of(1), sequence, signedAt: startMs, pins: 0, bytes: 0, waiting: 0 }
  await old.world.apply(tableOperation(publicationTable, { verb: 'list', name: 'books', basedOn: 0, list }))
  next.nowMs += 7 * dayMs
  await next.restore(await old.save())
  assert.ok((next.pinset.table(backupTable)?.lists?.sequence ?? 0) > sequence + 7 * 86_400)
})

test('a page with one bad item changes nothing, and its error has no key', async () => {
  await using next = await Cluster.empty()
  const page = { ...emptied({ origins: ['a'], takenAt: startMs, prefix: '' }), tokens: [ann] }
  const { seed: _, list: __, ...options } = books
  for (const bad of [
    { tokens: [ann, { ...bob, may: 'administer' as const }] },
    { denyRules: [{ ...rule, reason: '' }] },
    { lists: [{ ...options, ipns: 'k51another', sequence: 1, key: new Secret(seed) }] },
    { origins: [] }
  ])
    await assert.rejects(next.api.restoreState({ ...page, ...bad }), error => isFault(error, 'invalid'))
  assert.equal(next.world.index, 0)
})

test('damaged keys and later formats get one sentence', async () => {
  await using old = await Cluster.filled()
  const document = (await old.save({ passphrase })) as { readonly keys: object }
  using _ = withPassphrase(passphrase.reveal())
  for (const [keys, words] of [
    [{ n: 2 ** 30 }, /keys in this backup are damaged/],
    [{ nonce: '' }, /keys in this backup are damaged/],
    [{ version: 2 }, /format 2.*upgrade flotilla/]
  ] as const)
    await assert.rejects(openState({ ...document, keys: { ...document.keys, ...keys } }, {}), words)
  await assert.rejects(openState({ ...document, version: 3 }, {}), /upgrade flotilla/)
})

test('health warns when backups stop or are incomplete, and only then', async () => {
  await using cluster = await Cluster.empty()
  const run = { durationMs: 60_000, scope: 'whole', isComplete: true, pins: 9, missingPins: 0, target: 'folder' } as const
  const after = async (days: number, step?: () => Promise<void>) => {
    await step?.()
    cluster.nowMs += days * dayMs
    const { ageMs } = backupStatus(cluster.parts)
    return `${ageMs === null ? 'none' : Math.floor(ageMs / dayMs)} ${cluster.problems}`.trim()
  }
  const { reportBackup, expectBackups } = cluster.api
  assert.equal(await after(99, () => cluster.save().then()), 'none')
  assert.equal(await after(1, () => reportBackup(run)), '1')
  assert.equal(await after(2, () => reportBackup({ ...run, scope: 'limited' })), '3 backups-stopped')
  assert.equal(await after(1, () => reportBackup({ ...run, missingPins: 1 })), '4 backup-incomplete')
  assert.equal(await after(1, () => reportBackup({ ...run, isComplete: false })), '5 backup-incomplete')
  assert.equal(await after(99, () => expectBackups(null)), '104')
  await expectBackups(8 * dayMs)
  assert.equal(await after(7, () => reportBackup(run)), '7')
  assert.equal(await after(2), '9 backups-stopped')
})

const [local, offsite] = ['0000000a', '0000000b']
const goodRun = { durationMs: 0, scope: 'whole', isComplete: true, pins: 9, missingPins: 0, target: 'folder' } as const
const failedRun = { ...goodRun, isComplete: false, failure: 'full' } as const

test('each target has its own problems and its own interval, and failed runs do not postpone the alarm', async () => {
  await using cluster = await Cluster.empty()
  const { reportBackup, expectBackups } = cluster.api
  await reportBackup({ ...goodRun, missingPins: 1, targetId: offsite })
  for (let night = 0; night < 3; night++) {
    cluster.nowMs += dayMs
    await reportBackup({ ...failedRun, targetId: offsite })
    await reportBackup({ ...goodRun, targetId: local })
  }
  assert.deepEqual(cluster.problems, ['backup-failed', 'backups-stopped', 'backup-incomplete'])
  await expectBackups(8 * dayMs, { targetId: offsite })
  cluster.nowMs += dayMs
  await reportBackup({ ...failedRun, targetId: offsite })
  assert.deepEqual(cluster.problems, ['backup-failed', 'backup-incomplete'])
  await expectBackups(null, { targetId: offsite })
  assert.deepEqual(cluster.problems, [])
  await assert.rejects(expectBackups(null, { targetId: offsite }), /knows no backup target/)
})

test('a check counts only for a known target, is no backup, and its findings outlast runs that know nothing of them', async () => {
  await using cluster = await Cluster.empty()
  const { reportBackup } = cluster.api
  const check = { ...goodRun, scope: 'limited', command: 'check', targetId: local } as const
  await reportBackup({ ...check, damagedSnapshots: 2 })
  assert.equal(cluster.world.index, 0)
  await reportBackup({ ...goodRun, targetId: local })
  cluster.nowMs += 3 * dayMs
  await reportBackup({ ...check, damagedSnapshots: 2 })
  await reportBackup({ ...check, failure: 'denied' })
  assert.deepEqual(cluster.problems, ['backup-damaged', 'backup-failed', 'backups-stopped'])
  await reportBackup({ ...goodRun, targetId: local, damagedSnapshots: 0 })
  assert.deepEqual(cluster.problems, ['backup-failed'])
  await reportBackup(check)
  assert.deepEqual(cluster.problems, [])
})

test('a new folder for each night raises one alarm, and only when the backups stop', async () => {
  await using cluster = await Cluster.empty()
  for (let night = 0; night < 5; night++, cluster.nowMs += dayMs)
    await cluster.api.reportBackup({ ...goodRun, targetId: `0000000${night}` })
  assert.deepEqual(cluster.problems, [])
  cluster.nowMs += 2 * dayMs
  assert.deepEqual(cluster.problems, ['backups-stopped'])
})

test('mistyped targets are limited in number, push out no real one, and stop being problems by themselves', async () => {
  await using cluster = await Cluster.empty()
  await cluster.api.reportBackup({ ...goodRun, targetId: local })
  cluster.nowMs++
  for (let at = 0; at < targetsMax + 5; at++) await cluster.api.reportBackup({ ...failedRun, targetId: `${10_000_000 + at}` })
  assert.equal(cluster.problems.length, targetsMax - 1)
  cluster.nowMs += 3 * dayMs
  assert.deepEqual(cluster.problems, ['backups-stopped'])
})

test('the run of a command that names no target, as that of 0.3.0, counts if it is the last', async () => {
  await using cluster = await Cluster.empty()
  await cluster.api.reportBackup({ ...goodRun, targetId: local })
  cluster.nowMs++
  await cluster.api.reportBackup({ ...goodRun, isComplete: false })
  assert.deepEqual(cluster.problems, ['backup-incomplete'])
})

test('the cluster learns of a target only its bucket', async () => {
  await using cluster = await Cluster.empty()
  const shown = async (target: string) => {
    await reportBackup(cluster.api, { startedAt: 0, scope: 'whole', isComplete: false, pins: 1, missingPins: 0, target })
    return cluster.pinset.table(backupTable)?.last?.target
  }
  assert.deepEqual(
    [await shown('s3://archive/secret-path'), await shown('s3://key:secret@archive/x'), await shown('/mnt/secret')],
    ['s3://archive', 's3://', 'folder']
  )
})

test('a generic table is saved and restored if it says so, and only its rows change the format', async () => {
  await using old = await Cluster.empty()
  await using next = await Cluster.empty()
  await old.rows.change(scratchTable, 'a', () => ({ count: 1 }))
  const without = (await old.save()) as object
  assert.partialDeepStrictEqual(without, { version: 1 })
  assert.ok(!('rows' in without))
  for (let count = 0; count < 120; count++) await old.rows.change(counterTable, `k${count}`, () => ({ count }))
  const document = await old.save()
  assert.partialDeepStrictEqual(document, { version: 2 })
  assert.partialDeepStrictEqual(await old.save({ prefix: 'k' }), { version: 1 })

  assert.equal((await next.restore(document, { isTrial: true })).text, 'Would restore: 120 settings rows.')
  assert.deepEqual(await next.restore(document), { text: 'Restored: 120 settings rows.', isWhole: true })
  assert.deepEqual(next.pinset.table(counterTable), old.pinset.table(counterTable))
  assert.equal(next.pinset.table(scratchTable).size, 0)

  for (const cluster of [old, next]) {
    await cluster.rows.change(counterTable, 'k1', () => undefined)
    await cluster.rows.change(counterTable, 'k2', () => ({ count: -2 }))
    assert.match(
      (await cluster.restore(document)).text,
      /^Already there: 118 settings rows.\n.*counters\/k1 was left out.*\n.*k2 has another value/
    )
    assert.match((await cluster.restore(document, { bringBackRemoved: true })).text, /^Restored: 1 settings row\./)
    assert.deepEqual(
      ['k1', 'k2'].map(key => cluster.pinset.table(counterTable).get(key)?.count),
      [1, -2]
    )
  }
})

test('a row that is damaged, or whose table the cluster does not know, fails the restore and is restored by a later one', async () => {
  await using old = await Cluster.empty()
  await using unaware = await Cluster.empty([...tables])
  await using next = await Cluster.empty()
  await old.rows.change(counterTable, 'a', () => ({ count: 1 }))
  const document = (await old.save()) as object
  await assert.rejects(next.restore({ ...document, rows: [{ table: 'counters', key: 'a', value: '9g==' }] }), /row counters\/a: .* damaged/)
  const { text, isWhole } = await unaware.restore(document)
  assert.match(text, /^The settings row counters\/a was left out, .*: upgrade the cluster/)
  assert.equal(isWhole, false)
  assert.equal((await next.restore(document)).text, 'Restored: 1 settings row.')
})

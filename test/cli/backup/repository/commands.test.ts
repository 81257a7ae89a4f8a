/** `backup ls`, `check` and `prune` as processes, on a folder. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { openTarget } from '../../../../cli/backup/repository/open-target.ts'
import { Content, Machine } from '../../../support/backup-world.ts'
import { answeredOnTerminal, start } from '../../../support/command.ts'

async function world() {
  const stack = new DisposableStack()
  const { path } = stack.use(mkdtempDisposableSync(join(tmpdir(), 'flotilla-backup-')))
  const [machine, content] = [stack.use(new Machine()), new Content()]
  const [a, b] = [content.tree('a'), content.tree('b')]
  const snapshots = [await machine.create(openTarget(path), content, [a]), await machine.create(openTarget(path), content, [b])]
  const run = (...words: string[]) => start(['backup', ...words, path], { XDG_CACHE_HOME: machine.cacheFolder })
  return { path, machine, content, a, ids: snapshots.map(({ id }) => id), run, [Symbol.dispose]: () => stack.dispose() }
}

test('erase needs --yes, changes nothing in a dry run, and ls then says what the snapshot lacks', async () => {
  using w = await world()
  const erase = (...words: string[]) =>
    start(['backup', 'erase', w.path, w.content.leaf('a 3'), ...words], { XDG_CACHE_HOME: w.machine.cacheFolder })
  const isStored = () => readdirSync(join(w.path, 'packs')).some(name => readFileSync(join(w.path, 'packs', name)).includes('a 3 a 3'))
  assert.equal((await erase()).code, 2)
  assert.match((await erase('--dry-run')).out, new RegExp(`in 1 pin of 1 snapshot:\n.*\n${w.a} +baf\\w+ +pin 0\n`))
  assert.ok(isStored())
  assert.deepEqual([(await erase('--yes')).code, isStored()], [0, false])
  assert.match((await w.run('ls')).out, /complete, except for erased content in 1 pin\n.* complete\n$/)
})

test('check names a damaged block with its pin and snapshot, and fails; ls then shows the damage', async () => {
  using w = await world()
  const pack = readdirSync(join(w.path, 'packs')).find(name => readFileSync(join(w.path, 'packs', name)).includes('a 3 a 3'))!
  const bytes = readFileSync(join(w.path, 'packs', pack))
  bytes.write('x', bytes.indexOf('a 3 a 3'))
  writeFileSync(join(w.path, 'packs', pack), bytes)
  const leaf = w.content.leaf('a 3')

  const structure = await w.run('check', '--no-read-data')
  const data = await w.run('check')
  const [json, list] = [await w.run('check', '--read-data', '--json'), await w.run('ls')]

  assert.deepEqual([structure.code, data.code, json.code, list.code], [0, 1, 1, 0])
  assert.match(structure.out, /No data was read.*\nNothing is missing or cut short. The bytes of \d+ packs were not verified.\n$/)
  const lines = [`damaged block ${leaf} in packs/${pack}`, `damaged pin ${w.a} "pin 0"`, `  lacks ${leaf}`, `  in ${w.ids[0]}`]
  assert.deepEqual(data.out.split('\n').slice(0, 4), lines)
  assert.deepEqual(JSON.parse(json.out.split('\n')[1]!), { type: 'pin', cid: w.a, name: 'pin 0', snapshot: w.ids[0], blocks: [leaf] })
  assert.match(list.out, new RegExp(`^${w.ids[0]} .* damaged: 1 pin\n${w.ids[1]} .* complete\n$`, 'm'))
})

test('prune removes nothing without a rule, without consent, or in a dry run; with a yes it does', async () => {
  using w = await world()
  const files = () => readdirSync(w.path, { recursive: true }).sort()
  const before = files()
  const asking = `export XDG_CACHE_HOME='${w.machine.cacheFolder}'; flotilla backup prune --keep 1 '${w.path}'`

  const [noRule, noConsent, dryRun, refusal] = [
    await w.run('prune', '--yes'),
    await w.run('prune', '--keep', '1'),
    await w.run('prune', '--dry-run', '--json', '--keep', 'daily=1', '--keep', '1'),
    await answeredOnTerminal('', asking, 'n')
  ]

  assert.deepEqual([noRule.code, noConsent.code, dryRun.code], [2, 2, 0])
  const { kept, removed } = JSON.parse(dryRun.out)
  assert.deepEqual([kept[0].id, kept[0].rules, removed[0].id], [w.ids[1], ['last', 'daily'], w.ids[0]])
  assert.match(refusal, /Remove 1 snapshot and [\d.]+ kB\?.*nothing was changed\nexit 1/s)
  assert.deepEqual(files(), before)
  assert.match(await answeredOnTerminal('', asking, 'y'), /Removed 1 snapshot.*exit 0/s)
  assert.deepEqual(readdirSync(join(w.path, 'snapshots')), [w.ids[1]])
})

/** Every way of finding Kubo, each in a process of its own, with small scripts in the place of ipfs and go. Nothing is fetched or built. */
import assert from 'node:assert/strict'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { kuboVersion } from '../../../cli/up/kubo-binary.ts'
import { broken, KuboPlace, kubo } from './kubo-sandbox.ts'

// Covers: cli/up

test('the program that is named is taken and no other, also by KUBO_BIN', async () => {
  await using place = await KuboPlace.make()
  const named = await place.script('mine/ipfs', kubo)
  await place.script('bin/ipfs', kubo)
  assert.equal((await place.get({ explicit: named })).found, named)
  assert.equal((await place.get({ variables: { KUBO_BIN: named } })).found, named)
})

test('a named program that does not run is an error, although others would', async () => {
  await using place = await KuboPlace.make()
  const named = await place.script('mine/ipfs', broken)
  await place.script('bin/ipfs', kubo)
  assert.match((await place.get({ explicit: named })).error, /mine\/ipfs \(--ipfs\) is not a Kubo that runs here/)
  assert.match((await place.get({ variables: { KUBO_BIN: join(place.path, 'nowhere') } })).error, /nowhere \(KUBO_BIN\) is not a Kubo/)
})

test('without a name it is that on PATH, and one that does not run is passed over for the cache', async () => {
  await using place = await KuboPlace.make()
  const onPath = await place.script('bin/ipfs', kubo)
  const cached = await place.script(place.cached, kubo)
  assert.equal((await place.get()).found, onPath)
  await place.script('bin/ipfs', broken)
  assert.equal((await place.get()).found, cached)
})

test('if there is none, Go builds it once, from a go.mod that names the version', async () => {
  await using place = await KuboPlace.make()
  await place.script('bin/go', goThatBuilds(kubo))
  const { found, said } = await place.get()
  assert.equal(found, place.cached)
  assert.match(said, /^Building Kubo .* with Go .*\nKubo .* is in .*\n$/)
  assert.match(await readFile(join(place.path, 'go-words'), 'utf8'), /^build -mod=mod /)
  assert.match(await readFile(join(place.path, 'go.mod'), 'utf8'), new RegExp(`^require github.com/ipfs/kubo v${kuboVersion}$`, 'm'))
  assert.deepEqual(await place.leftOver(), ['ipfs'])
  await rm(join(place.path, 'bin/go'))
  assert.deepEqual(await place.get(), { found: place.cached, said: '', error: '' }, 'the second time it is there')
})

test('without Kubo and Go, one error says so and names the ways out', async () => {
  await using place = await KuboPlace.make()
  const { error } = await place.get()
  assert.match(error, /^there is no Kubo, and it cannot be built \(go is not installed\): /)
  for (const way of ['"ipfs" is on PATH', '--ipfs PATH', 'KUBO_BIN', 'install Go']) assert.ok(error.includes(way), way)
})

test('what does not run is not kept', async () => {
  await using place = await KuboPlace.make()
  await place.script('bin/go', goThatBuilds(broken))
  assert.match((await place.get()).error, /what came out does not run/)
  assert.deepEqual(await place.leftOver(), [])
})

test('two at once both get one that runs', async () => {
  await using place = await KuboPlace.make()
  // Each build waits until the other one has come as far, so that both end at the same time.
  const here = `"${place.path}/here"`
  const waitForOther = `: > ${here}.$$; while [ -e ${here}.$$ ] && set -- ${here}.* && [ $# -lt 2 ]; do :; done`
  await place.script('bin/go', `${goThatBuilds(kubo)}${waitForOther}\n`)
  const answers = await Promise.all([place.get(), place.get()])
  assert.deepEqual(
    answers.map(({ found, error }) => [found, error]),
    [
      [place.cached, ''],
      [place.cached, '']
    ]
  )
  assert.deepEqual(await place.leftOver(), ['ipfs'])
})

test('no program gets secrets of others, and each gets its own settings', async () => {
  await using place = await KuboPlace.make()
  const notes = (program: string) => `/usr/bin/env > "$HOME/${program}-variables"`
  await place.script('bin/ipfs', `#!/bin/sh\n${notes('ipfs')}\nexit 1\n`)
  await place.script('bin/go', goThatBuilds(kubo).replace('#!/bin/sh', `#!/bin/sh\n${notes('go')}`))
  const secrets = ['CLUSTER_SECRET', 'FLOTILLA_INVITATION', 'FLOTILLA_BASIC_AUTH', 'AWS_SECRET_ACCESS_KEY', 'GOOGLE_API_KEY']
  const settings = ['GOPROXY', 'IPFS_LOGGING', 'https_proxy']
  const variables = Object.fromEntries([...secrets, ...settings].map(name => [name, 'x']))
  assert.equal((await place.get({ variables })).found, place.cached)
  for (const [program, own] of Object.entries({ ipfs: ['IPFS_LOGGING', 'GOPROXY'], go: ['GOPROXY'] })) {
    const text = await readFile(join(place.path, `${program}-variables`), 'utf8')
    const got = [...text.matchAll(/^(\w+)=x$/gm)].map(([, name]) => name)
    assert.deepEqual(got.toSorted(), ['https_proxy', ...own].toSorted(), program)
  }
})

/** A go whose fourth word is the file to build, run beside the go.mod. */
function goThatBuilds(program: string): string {
  return [
    '#!/bin/sh',
    'echo "$@" > "$HOME/go-words"',
    '/bin/cat go.mod > "$HOME/go.mod"',
    `/bin/cat > "$4" <<'END'\n${program}END`,
    '/bin/chmod +x "$4"',
    ''
  ].join('\n')
}

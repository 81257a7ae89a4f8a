/** The program that `bundle.js` makes: a checkout starts it only as long as it is what the sources say. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { chmod, chown, cp, mkdir, mkdtemp, readdir, readFile, realpath, rm, stat, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { basename, join, relative, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'
import type { Metafile } from 'esbuild'
import { testCid } from '../support/cids.ts'
import { openTestServer } from '../support/rest.ts'
import { testCluster } from '../support/test-cluster.ts'

// Covers: cli/bin.js, cli/bundle.js

const run = promisify(execFile)
const root = resolve(import.meta.dirname, '../..')
let folder = ''

before(async () => {
  folder = await mkdtemp(join(tmpdir(), 'flotilla-bundle-'))
  for (const name of ['src', 'proxy', 'cluster', 'cli', 'package.json']) await cp(join(root, name), join(folder, name), { recursive: true })
  await symlink(join(root, 'node_modules'), join(folder, 'node_modules'))
})
after(() => rm(folder, { recursive: true, force: true }))

const make = () => run(process.execPath, ['cli/bundle.js'], { cwd: folder })
const help = async () => (await run(process.execPath, [join(folder, 'cli/bin.js'), '--help'])).stdout
/** Replaces a text in all files that match `files`. */
const replace = async (files: string, old: string, text: string) => {
  // The bundler limits the length of lines, and may continue a string on the next one.
  const pattern = new RegExp([...old].join(String.raw`(?:\\\n)?`))
  const paths = globSync(join(folder, files)).filter(path => pattern.test(readFileSync(path, 'utf8')))
  assert.notDeepEqual(paths, [])
  for (const path of paths) await writeFile(path, (await readFile(path, 'utf8')).replace(pattern, text))
}

/** Runs a command, and returns the files that it has loaded from the bundle. */
async function filesLoadedBy(...words: string[]): Promise<readonly string[]> {
  const hook = `import { registerHooks } from 'node:module'
    registerHooks({ load: (url, context, next) => (console.error(url), next(url, context)) })`
  const start = ['--import', `data:text/javascript,${encodeURIComponent(hook)}`, join(folder, 'cli/bin.js')]
  const loaded = (await run(process.execPath, [...start, ...words])).stderr.match(/^file:.*\/dist\/.*/gm) ?? []
  assert.ok(loaded.some(url => url.endsWith('/program/main.js')))
  return loaded.map(url => fileURLToPath(url))
}

test('processes that make it at the same time do not disturb each other', async () => {
  await Promise.all([make(), make()])
  await replace('dist/program/*.js', 'flotilla keeps, serves', 'The program keeps, serves')
  assert.match(await help(), /The program keeps, serves/)
})

test('after a change of a source, the source runs, and the next program has the change', async () => {
  await replace('cli/main.ts', 'flotilla keeps, serves', 'Changed: keeps, serves')
  assert.match(await help(), /Changed: keeps, serves/)
  await make()
  assert.match(await help(), /Changed: keeps, serves/)
  // Only the program has this text now.
  await replace('dist/program/*.js', 'Changed: keeps', 'Made again: keeps')
  assert.match(await help(), /Made again: keeps/)
})

test('packages that are loaded late have all their exports', async () => {
  const program = join(folder, 'dist/program')
  for (const name of ['undici', 'http-proxy', 'jose']) {
    const file = (await readdir(program)).find(file => file.startsWith(`${name}-`))
    assert.ok(file)
    const names = (exports: object) => Object.keys(exports).filter(name => name !== 'module.exports')
    assert.deepEqual(names(await import(join(program, file))), names(await import(name)))
  }
})

test('ordinary commands load none of the packages for Kubo, uploads and file formats', async () => {
  const texts = Object.values({
    'kubo-rpc-client': 'js-kubo-rpc-client',
    'ipfs-unixfs-importer': 'unixfs:importer:progress',
    '@fastify/busboy': 'Unexpected end of multipart data',
    'jsonc-parser': 'allowTrailingComma',
    'csv-parse': 'CSV_INVALID_CLOSING_QUOTE',
    '@rgrove/parse-xml': 'Unclosed CDATA section'
  })
  const foundIn = async (files: readonly string[]) => {
    const code = (await Promise.all(files.map(file => readFile(file, 'utf8')))).join('').replaceAll('\\\n', '')
    return texts.filter(text => code.includes(text))
  }
  assert.deepEqual(await foundIn(globSync(join(folder, 'dist/**/*.js'))), texts)
  for (const command of ['status', 'init', 'daemon', 'up'])
    assert.deepEqual(await foundIn(await filesLoadedBy(command, '--help')), [], command)
})

test('id, peers ls and status CID load few files, and no code of a peer, of its configuration or of other commands', async () => {
  const cluster = await testCluster({ peers: 3 })
  await cluster.pin(testCid(1))
  await using server = await openTestServer(cluster)
  const { outputs }: Pick<Metafile, 'outputs'> = JSON.parse(await readFile(join(folder, 'dist/program/metafile.json'), 'utf8'))
  const ofYargs = 'yargs|yargs-parser|y18n|cliui|escalade|get-caller-file|(wrap|strip)-ansi|ansi-(regex|styles)'
  const packages = `undici|multiformats|string-width|emoji-regex|is-fullwidth-code-point|${ofYargs}`
  const common = `^(\\w+:|src/|cli/[\\w-]+\\.ts|cli/config/environment\\.ts)|node_modules/(${packages})/(?!.*node_modules)`
  for (const [words, own] of [
    [['id'], 'peers/id.ts'],
    [['peers', 'ls'], 'peers/|health/transfers.ts|../config/ipv6.ts'],
    [
      ['status', testCid(1)],
      'pin/(status|progress|requests|unpinned-hints).ts|health/(?!health.ts|brief-status.ts)|(follower-copies|publish).ts'
    ]
  ] as const) {
    const files = await filesLoadedBy(...words, '--host', server.url)
    assert.ok(files.length <= 20, `${words[0]} loads ${files.length} files`)
    const sources = files.flatMap(file => Object.keys(outputs[`dist/program/${basename(file)}`]?.inputs ?? assert.fail(file)))
    const isExpected = (source: string) => new RegExp(common).test(source) || new RegExp(`^(${own})`).test(relative('cli/commands', source))
    assert.deepEqual(
      sources.filter(source => !isExpected(source)),
      [],
      words[0]
    )
  }
})

test('a package keeps compiled code only in a folder that no other user can change, and runs without one', async () => {
  const base = await realpath(await mkdtemp(join(folder, 'package-')))
  await cp(join(root, 'cli/bin.js'), join(base, 'cli/bin.js'))
  await mkdir(join(base, 'dist/program'), { recursive: true })
  const program = `export const main = () => console.log(process.getBuiltinModule('module').getCompileCacheDir() ?? 'none')`
  await writeFile(join(base, 'dist/program/main.js'), program)
  const cacheWith = async (env: NodeJS.ProcessEnv) => (await run(process.execPath, ['cli/bin.js'], { cwd: base, env })).stdout.trim()
  const home = await mkdtemp(join(base, 'home-'))
  assert.ok((await cacheWith({ HOME: home })).startsWith(join(home, '.cache/flotilla-code')))
  assert.equal((await stat(join(home, '.cache/flotilla-code'))).mode & 0o777, 0o700)
  assert.ok((await cacheWith({ HOME: home, XDG_CACHE_HOME: base })).startsWith(join(base, 'flotilla-code')))
  for (const HOME of [undefined, '', join(base, 'missing'), join(base, 'cli/bin.js')]) assert.equal(await cacheWith({ HOME }), 'none', HOME)
  assert.ok(!existsSync(join(base, 'missing')))
  for (const shared of ['.cache/flotilla-code', '.cache', '.']) {
    await chmod(join(home, shared), 0o770)
    assert.equal(await cacheWith({ HOME: home }), 'none', shared)
    await chmod(join(home, shared), 0o700)
  }
  // Only root can give a folder away. It meets such a home after `sudo --preserve-env`.
  if (process.geteuid?.() !== 0) return
  await chown(home, 1_234, 1_234)
  assert.equal(await cacheWith({ HOME: home }), 'none')
})

/** The program that `bundle.js` makes: a checkout starts it only as long as it is what the sources say. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { globSync } from 'node:fs'
import { cp, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { after, before, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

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
const replace = async (file: string, old: string, text: string) => {
  const path = join(folder, file)
  const before = await readFile(path, 'utf8')
  // The bundler limits the length of lines, and may continue a string on the next one.
  const pattern = new RegExp([...old].join(String.raw`(?:\\\n)?`))
  assert.ok(pattern.test(before))
  await writeFile(path, before.replace(pattern, text))
}

test('processes that make it at the same time do not disturb each other', async () => {
  await Promise.all([make(), make()])
  await replace('dist/program/main.js', 'flotilla keeps, serves', 'The program keeps, serves')
  assert.match(await help(), /The program keeps, serves/)
})

test('after a change of a source, the source runs, and the next program has the change', async () => {
  await replace('cli/main.ts', 'flotilla keeps, serves', 'Changed: keeps, serves')
  assert.match(await help(), /Changed: keeps, serves/)
  await make()
  assert.match(await help(), /Changed: keeps, serves/)
  // Only the program has this text now.
  await replace('dist/program/main.js', 'Changed: keeps', 'Made again: keeps')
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
  const hook = `import { registerHooks } from 'node:module'
    registerHooks({ load: (url, context, next) => (console.error(url), next(url, context)) })`
  for (const command of ['status', 'init', 'daemon', 'up']) {
    const words = ['--import', `data:text/javascript,${encodeURIComponent(hook)}`, join(folder, 'cli/bin.js'), command, '--help']
    const loaded = (await run(process.execPath, words)).stderr.match(/^file:.*/gm) ?? []
    assert.ok(loaded.some(url => url.endsWith('/program/main.js')))
    assert.deepEqual(await foundIn(loaded.map(url => fileURLToPath(url))), [], command)
  }
})

/** What npm installs: compiled, without the sources, and started by its own bin. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { copyFile, mkdir, mkdtemp, readdir, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { isBuiltin } from 'node:module'
import { tmpdir } from 'node:os'
import { delimiter, dirname, join, resolve } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { build } from 'esbuild'
import { socketAddressOf, urlOf } from '../src/text/address.ts'
import { declarationsIn } from './released/declarations.ts'
import { testCid } from './support/cids.ts'
import { DaemonProcess } from './support/daemon-process.ts'
import { FakeKubo } from './support/fake-kubo.ts'
import { type InstalledPackage, installPackage } from './support/package.ts'
import { openTestServer } from './support/rest.ts'
import { testCluster } from './support/test-cluster.ts'
import { until } from './support/until.ts'

// Covers: package.json, package-lock.json, prepare.sh, tsconfig.build.json, cli/bin.js, cli/bundle.js, cli/bundle-client.js, src/index.ts
// Covers: cli/bundle-licences.js, proxy/dashboard/bundle.js, .npmrc

const run = promisify(execFile)
const node = process.execPath

describe('the package', () => {
  let installed: InstalledPackage
  before(async () => {
    installed = await installPackage()
  })
  after(() => installed?.[Symbol.asyncDispose]())

  test('it holds its program and what it offers to others', async () => {
    const { folder, manifest } = installed
    assert.ok(manifest.files.includes('dist') && manifest.files.includes(manifest.bin.flotilla))
    for (const target of Object.values(manifest.exports['.'])) await readFile(join(folder, target))
  })

  test('its dependencies are exactly the packages that its programs, its client and its declarations import', async () => {
    const { folder, manifest } = installed
    const { types, ...clients } = manifest.exports['.']
    // The bundler also finds the imports that only a rare command would reach.
    const { metafile, outputFiles } = await build({
      absWorkingDir: folder,
      entryPoints: [manifest.bin.flotilla, 'dist/program/*.js', 'dist/built-in-node/*.js', ...Object.values(clients)],
      outdir: 'unwritten',
      write: false,
      metafile: true,
      bundle: true,
      splitting: true,
      format: 'esm',
      platform: 'node',
      packages: 'external',
      logLevel: 'error'
    })
    const captured = (texts: Iterable<string>, pattern: RegExp): string[] =>
      [...texts].flatMap(text => Array.from(text.matchAll(pattern), ([, path = '']) => path))
    const code = outputFiles.map(({ text }) => text)
    const paths = [
      ...Object.values(metafile.inputs).flatMap(({ imports }) => imports.filter(({ external }) => external).map(({ path }) => path)),
      // A `require` that was not bundled has a longer name, which the bundler does not recognise.
      ...captured(code, /\b_*require\d*\("([^"]+)"\)/g),
      ...captured(declarationsIn(resolve(import.meta.dirname, '..')).values(), /(?:from |import\()['"]([^'"]+)/g)
    ]
    const names = paths.filter(path => !isBuiltin(path)).flatMap(path => /^(?:@[^/]+\/)?\w[^/]*/.exec(path)?.[0] ?? [])
    assert.deepEqual([...new Set(names)].sort(), Object.keys(manifest.dependencies))
  })

  test('it lists the packages in each of its bundles, with their versions and the texts of their licences', async () => {
    const text = await readFile(join(installed.folder, 'dist/program/LICENSES.txt'), 'utf8')
    const { dependencies, devDependencies } = installed.manifest
    const versions = { ...dependencies, ...devDependencies }
    const row = (name: string) => text.split('\n').find(line => line.startsWith(`${name} ${versions[name]}: `))
    assert.match(row('fastify') ?? '', /: MIT; in program$/)
    assert.match(row('multiformats') ?? '', /: Apache-2.0 OR MIT; in program, dashboard$/)
    assert.match(row('undici') ?? '', /: MIT; in program, client$/)
    assert.equal(row('classic-level'), undefined)
    for (const file of ['fastify/LICENSE', 'undici/lib/web/fetch/LICENSE'])
      assert.ok(text.includes((await readFile(resolve(import.meta.dirname, '../node_modules', file), 'utf8')).trim()), file)
    assert.match(text, /^\/\*! noble-ciphers - MIT License/m)
    assert.match(text, /^\/\/ Copyright 2008 Google Inc\..*Redistributions in binary form.*covered by the above license\.$/ms)
    // libp2p has no licence file.
    assert.match(text, /^Copyright the authors of libp2p\. Licensed under Apache-2.0 OR MIT/m)
    assert.match(text, /^The text of Apache-2.0\n\nApache License.*END OF TERMS AND CONDITIONS/ms)
  })

  /** Compiles programs against the built declarations. @returns the errors of the compiler */
  async function compile(programs: readonly string[]): Promise<string> {
    const folder = await mkdtemp(join(installed.folder, 'programs-'))
    await mkdir(join(folder, 'node_modules'))
    await symlink(installed.folder, join(folder, 'node_modules/flotilla'))
    await writeFile(join(folder, 'package.json'), '{ "type": "module" }')
    const files = await Promise.all(
      programs.map(async (text, index) => {
        await writeFile(join(folder, `${index}.ts`), text)
        return `${index}.ts`
      })
    )
    const compilerOptions = {
      module: 'nodenext',
      target: 'es2020',
      strict: true,
      noEmit: true
    }
    const options = { ...compilerOptions, skipLibCheck: false, types: [], preserveSymlinks: true }
    await writeFile(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions: options, files }))
    return run(resolve(import.meta.dirname, '../node_modules/.bin/tsc'), ['-p', folder]).then(
      () => '',
      ({ stdout }) => stdout
    )
  }

  test('a wrong argument or result compiles neither with ClusterApi nor with TypedClusterApi', async () => {
    const programWith = (api: string) => `import { type ${api} as Api, FlotillaClient, parseCid } from 'flotilla'
      const cluster: Api = new FlotillaClient({ address: '' })
      export const right: Promise<boolean> = cluster.explain(parseCid('')).then((one: { isPinned: boolean }) => one.isPinned)
      cluster.explain(7)
      cluster.findPins({ order: 'size' })
      export const wrong: Promise<string> = cluster.tokens()`
    const errors = await compile([programWith('ClusterApi'), programWith('TypedClusterApi')])
    const found = [...errors.matchAll(/(\d\.ts)\((\d+),\d+\): error/g)].map(([, file, line]) => `${file}:${line}`)
    assert.deepEqual(found, ['0.ts:4', '0.ts:5', '0.ts:6', '1.ts:4', '1.ts:5', '1.ts:6'], errors)
  })

  test('its program prints its version', async () => {
    const { stdout } = await run(node, [installed.program, '--version'])
    assert.equal(stdout.trim(), installed.manifest.version)
  })

  test('its client is there for modules of both kinds', async () => {
    const use = `new FlotillaClient({ address: '/ip4/127.0.0.1/tcp/1' }).id().catch(({ code }) => console.log(code))`
    for (const words of [
      ['--input-type=module', '-e', `import { FlotillaClient } from 'flotilla'; ${use}`],
      ['--input-type=commonjs', '-e', `const { FlotillaClient } = require('flotilla'); ${use}`]
    ]) {
      const { stdout } = await run(node, words, { cwd: installed.folder })
      assert.equal(stdout, 'peer_unreachable\n')
    }
  })

  test('its client works in a bundle of either kind, without settings for the bundler', async () => {
    await using server = await openTestServer(await testCluster())
    const cid = testCid(1)
    const contents = `import { FlotillaClient } from 'flotilla'
          new FlotillaClient({ address: '${server.url}' }).pin('${cid}').then(pin => console.log(pin.cid))`
    for (const [format, file] of [['esm', 'app.mjs'] as const, ['cjs', 'app.cjs'] as const]) {
      const outfile = join(installed.folder, file)
      const stdin = { contents, resolveDir: installed.folder }
      const { warnings } = await build({ stdin, outfile, bundle: true, platform: 'node', format })
      assert.deepEqual(warnings, [])
      assert.equal((await run(node, [outfile])).stdout, `${cid}\n`, format)
    }
  })

  test('a peer is made, starts, pins, reports the status, serves the dashboard, and stops', async () => {
    await using kubo = await FakeKubo.start()
    const anywhere = '/ip4/127.0.0.1/tcp/0'
    const folder = await mkdtemp(join(installed.folder, 'peer-'))
    const variables = {
      ...process.env,
      FLOTILLA_PATH: folder,
      CLUSTER_LISTENMULTIADDRESS: anywhere,
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: anywhere,
      CLUSTER_IPFSPROXY_LISTENMULTIADDRESS: anywhere,
      CLUSTER_PINSVCAPI_HTTPLISTENMULTIADDRESS: anywhere,
      CLUSTER_IPFSHTTP_NODEMULTIADDRESS: kubo.api
    }
    const flotilla = async (...words: string[]) => (await run(node, [installed.program, ...words], { env: variables })).stdout
    await flotilla('init')
    await using daemon = new DaemonProcess([node, installed.program, 'daemon'], { env: variables })
    const [rest] = JSON.parse(await daemon.logs('ready')).rest
    const host = ['--host', rest]
    const cid = testCid(1)
    assert.equal(await flotilla(...host, 'pin', 'add', '--wait', cid), `${cid}  pinned by 1 peer\n`)
    await until('its copy is counted', async () => /1 pin agreed[\s\S]*Nothing is wrong/.test(await flotilla(...host, 'status', '--long')))
    assert.equal(JSON.parse(await flotilla(...host, 'state', 'export')).cid, cid)
    const page = await fetch(`${urlOf(socketAddressOf(rest))}/webui/app.js`)
    assert.match(page.headers.get('content-type') ?? '', /^text\/javascript/, await page.text())
    assert.equal(await daemon.stop(), 0, daemon.output)
    assert.equal(JSON.parse(await flotilla('state', 'export', '--offline')).cid, cid)
  })
})

test('its program starts by itself where `env` passes on one word only, as that of BusyBox', async () => {
  const program = resolve(import.meta.dirname, '../cli/bin.js')
  assert.match(await readFile(program, 'utf8'), /^#!\/usr\/bin\/env \w+\n/)
  const { stdout } = await run(program, ['pin', 'add', '--help'])
  assert.match(stdout, /^flotilla pin add /)
})

describe('npm installs it from git', () => {
  const root = resolve(import.meta.dirname, '..')
  let folder = ''
  let address = ''

  /** A repository with the files that npm looks at, and with a build that takes no time and no network. */
  before(async () => {
    folder = await mkdtemp(join(tmpdir(), 'flotilla-git-'))
    const repository = join(folder, 'repository')
    await mkdir(join(repository, 'cli'), { recursive: true })
    await mkdir(join(repository, 'typescript'))
    const { peerDependencies, peerDependenciesMeta, dependencies, ...manifest } = JSON.parse(
      await readFile(join(root, 'package.json'), 'utf8')
    )
    manifest.devDependencies = { typescript: 'file:typescript' }
    manifest.scripts.build = 'mkdir -p dist/program && echo \'export const main = () => console.log("built")\' > dist/program/main.js'
    await writeFile(join(repository, 'package.json'), JSON.stringify(manifest))
    await writeFile(join(repository, 'typescript/package.json'), '{"name":"typescript","version":"1.0.0"}')
    for (const file of ['.npmrc', 'prepare.sh', 'cli/bin.js']) await copyFile(join(root, file), join(repository, file))
    const git = (...words: string[]) => run('git', ['-c', 'user.name=a', '-c', 'user.email=a@b.c', ...words], { cwd: repository })
    await git('init', '--quiet')
    await git('add', '.')
    await git('commit', '--quiet', '--message=all')
    address = `git+file://${repository}`
  })
  after(() => rm(folder, { recursive: true, force: true }))

  /** Runs a command as a user of a freshly installed machine. */
  async function inNewHome(command: string) {
    const home = await mkdtemp(join(folder, 'home-'))
    const variables = {
      PATH: [join(home, 'prefix/bin'), dirname(process.execPath), process.env.PATH].join(delimiter),
      HOME: home,
      npm_config_prefix: join(home, 'prefix'),
      npm_config_offline: 'true'
    }
    const { stdout, stderr, code } = await run('sh', ['-c', command], { cwd: home, env: variables }).then(
      done => ({ ...done, code: 0 }),
      error => error
    )
    return { home, out: stdout as string, err: stderr as string, code: code as number }
  }

  test('by the first commands of the installation page', async () => {
    const [, commands = ''] = /```sh\n(.*?)```/s.exec(await readFile(join(root, 'docs/installation.md'), 'utf8')) ?? []
    const { out, err, code } = await inNewHome(`set -e\n${commands.replaceAll('git+ADDRESS-OF-THIS-REPOSITORY', address)}`)
    assert.equal(code, 0, err)
    assert.match(out, /^built$/m)
  })

  test('in a project that depends on it', async () => {
    const { out, err, code } = await inNewHome(`set -e; echo '{}' > package.json; npm install ${address}; npx flotilla --version`)
    assert.equal(code, 0, err)
    assert.match(out, /^built$/m)
  })

  test('in a clone, which needs its development dependencies even if npm is told to omit them', async () => {
    const clone = `git clone --quiet ${address.replace('git+', '')} clone; cd clone`
    const { out, err, code } = await inNewHome(`set -e; ${clone}; npm install --omit=dev; node cli/bin.js`)
    assert.equal(code, 0, err)
    assert.match(out, /^built$/m)
  })

  test('not by the command that npm breaks, which names the one that works and leaves nothing', async () => {
    const { home, out, err, code } = await inNewHome(`npm install --global ${address} && flotilla --version`)
    // Later versions of npm may do it.
    if (code === 0) return assert.match(out, /^built$/m)
    assert.match(err, /This does both: npm install --global "\$\(npm pack --silent git\+ADDRESS\)"/)
    assert.deepEqual(await readdir(join(home, 'prefix/lib/node_modules')).catch(() => []), [])
  })
})

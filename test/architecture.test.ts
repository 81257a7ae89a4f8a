/** Enforces the rules of ARCHITECTURE.md by reading the imports. */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { test } from 'node:test'

const root = resolve(import.meta.dirname, '..')
const topFolders = ['src', 'proxy', 'cluster', 'cli'] as const
const mayImport: Readonly<Record<string, readonly string[]>> = {
  src: ['src'],
  proxy: ['src', 'proxy'],
  cluster: ['src', 'cluster'],
  cli: ['src', 'proxy', 'cluster', 'cli']
}
/** What other top-level folders may import: everything else is private. */
const entryPoints = [
  /^src\//,
  /^proxy\/servers\.ts$/,
  /^cluster\/(stopped-)?peer\.ts$/,
  /^cluster\/features\/followers\/volunteer\/follower\.ts$/,
  /^cluster\/net\/identity\.ts$/
]
/** One owner per dependency: a package, and the files that may import it. */
const owners: readonly (readonly [RegExp, RegExp])[] = [
  [/^(libp2p|@libp2p\/(?!interface$).+|@multiformats\/multiaddr|@noble\/ciphers.*)$/, /^cluster\/net\//],
  [/^(rocksdb|classic-level|abstract-level)$/, /^(cluster\/state\/|cli\/backup\/repository\/local-index\.ts$)/],
  [/^@bufbuild\/protobuf/, /^src\/runtime\/protobuf\.ts$/],
  [/^modern-tar/, /^cli\/up\/kubo\/download\.ts$/],
  [/^csv-parse/, /^src\/pin-files\/tables\.ts$/],
  [/^(aws4fetch|@rgrove\/parse-xml)$/, /^cli\/backup\/repository\/s3-target\.ts$/],
  [/^ipfs-unixfs-exporter$/, /^src\/files\/file-tree\.ts$/],
  [/^fastify$/, /^proxy\//],
  [/^(ipfs-unixfs-importer|@fastify\/busboy)$/, /^cli\/up\/built-in-node\//],
  [/^kubo-rpc-client$/, /^cli\/up\/local-kubo\.ts$/],
  [/^jsonc-parser$/, /^(cli\/config\/json-edit|src\/pin-files\/json-syntax-error)\.ts$/],
  [/^yargs/, /^cli\//],
  [/^@prometheus-io\/client$/, /^proxy\/metrics\//]
]

interface Module {
  readonly path: string
  readonly text: string
  readonly imports: readonly string[]
}

const modules: readonly Module[] = topFolders.flatMap(topFolder =>
  globSync(`${topFolder}/**/*.ts`, { cwd: root }).map(path => {
    const text = readFileSync(join(root, path), 'utf8')
    const statements = [...text.matchAll(/^(?:import|export)\s+[^'"]*?from\s+'([^']+)'|\bimport\('([^']+)'\)/gm)]
    const target = (specifier: string) => (specifier.startsWith('.') ? relative(root, resolve(root, dirname(path), specifier)) : specifier)
    return {
      path,
      text,
      imports: statements.map(([, from, dynamic]) => target(from ?? dynamic ?? ''))
    }
  })
)

const isLocal = (target: string) => topFolders.some(topFolder => target.startsWith(`${topFolder}/`))
const topFolderOf = (path: string) => path.split('/')[0] ?? ''

// Evidence for: RS56
test('each top-level folder imports only those below it, and only their entry points', () => {
  const wrong = modules.flatMap(({ path, imports }) =>
    imports
      .filter(isLocal)
      .filter(target => {
        if (!mayImport[topFolderOf(path)]?.includes(topFolderOf(target))) return true
        return topFolderOf(target) !== topFolderOf(path) && !entryPoints.some(entryPoint => entryPoint.test(target))
      })
      .map(target => `${path} imports ${target}`)
  )
  assert.deepEqual(wrong, [])
})

/** Code that has Kubo store something without asking `cluster/admission`, and why it may. */
const withoutAdmission = {
  'cluster/kubo/block-batches.ts #putCbor': 'lists of CIDs and probes are no content',
  'cluster/kubo/block-batches.ts pinList': 'the same',
  'cluster/kubo/pin-lock.ts isCollecting': 'the file is empty',
  'proxy/kubo/commands/context.ts linesForArguments': 'its body has only arguments',
  'cluster/kubo/blocks.ts import': 'its callers follow',
  'cluster/features/followers/publisher/publisher.ts #build': 'a published list is meant to be public',
  'cluster/features/takedown/local-remainder.ts put': 'it links to blocks that this Kubo has',
  'cluster/features/takedown/saved-block.ts putBack': 'it undoes a removal'
}

test('every function of a peer that has Kubo store blocks asks for admission first', () => {
  const stores = /(\(|path[:= ]+)['`](add\?|block\/put|dag\/(put|import)|files\/write)|\bblocks\.import\(|\.upload\(|await forwardUpload\(/
  const unasked = modules
    .filter(({ path }) => /^(cluster|proxy)\/(?!dashboard)/.test(path))
    .flatMap(({ path, text }) =>
      text
        .split(/^(?=(?:export )?(?:async )?function| {2}(?:async )?\*?#?\w+[(<])/m)
        .filter(body => stores.test(body) && !/\b(gate|uploads)\.admit\(|\bUploadLease\.begin\(/.test(body))
        .map(body => `${path} ${/(#?\w+)[(<]/.exec(body)?.[1]}`)
    )
  assert.deepEqual(unasked.sort(), Object.keys(withoutAdmission).sort())
  // The second is the separate Kubo of an IPFS proxy, which the peer only probes.
  const withOpenGate = modules.filter(({ text }) => /import .*\bopenGate\b/.test(text)).map(({ path }) => path)
  assert.deepEqual(withOpenGate.sort(), ['cluster/features/followers/volunteer/follower.ts', 'cluster/wiring/tracker.ts'])
})

const impure = /\b(Date|Math\.random|setTimeout|setInterval|setImmediate|queueMicrotask|process|async|await|Promise|performance|console)\b/
const code = (text: string) => text.replace(/\/\*[\s\S]*?\*\/|\/\/.*$/gm, '').replace(/'[^'\n]*'|`[^`]*`/g, "''")

test("the tracker's state machine is pure, imports only types, and only the scheduler steps it", () => {
  const machine = modules.find(({ path }) => path === 'cluster/tracker/operation.ts')
  assert.ok(machine)
  assert.doesNotMatch(code(machine.text), impure)
  assert.doesNotMatch(machine.text, /^import (?!type )/m)
  const writers = modules.filter(({ imports, text }) => imports.includes(machine.path) && /\btransition\b/.test(code(text)))
  assert.deepEqual(
    writers.map(({ path }) => path),
    ['cluster/tracker/scheduler.ts']
  )
})

test('the raft core is pure: no package, no clock, no randomness, no timer, no promise', () => {
  const core = modules.filter(({ path }) => path.startsWith('cluster/raft/'))
  assert.ok(core.length > 0)
  const wrong = core.flatMap(({ path, text, imports }) => [
    ...imports.filter(target => !target.startsWith('cluster/raft/')).map(target => `${path} imports ${target}`),
    ...(impure.exec(code(text)) ?? []).slice(0, 1).map(word => `${path} uses ${word}`)
  ])
  assert.deepEqual(wrong, [])
})

test('consensus does not know pins, the state does not know terms', () => {
  const wrong = modules.flatMap(({ path, imports }) => {
    const forbidden = path.startsWith('cluster/consensus/')
      ? /^cluster\/(?!consensus\/|raft\/|net\/|state\/(?!pinset|operations|record))/
      : path.startsWith('cluster/state/')
        ? /^cluster\/(?!state\/)/
        : path.startsWith('cluster/net/')
          ? /^cluster\/(?!net\/|state\/)/
          : path.startsWith('cluster/kubo/')
            ? /^cluster\/(?!net\/|kubo\/)/
            : path.startsWith('cluster/tracker/')
              ? /^cluster\/(?!kubo\/|tracker\/|state\/)/
              : undefined
    return forbidden ? imports.filter(target => forbidden.test(target)).map(target => `${path} imports ${target}`) : []
  })
  assert.deepEqual(wrong, [])
})

test('each dependency has one owner', () => {
  const wrong = modules.flatMap(({ path, imports }) =>
    imports.flatMap(target =>
      owners.filter(([name, owner]) => name.test(target) && !owner.test(path)).map(() => `${path} imports ${target}`)
    )
  )
  assert.deepEqual(wrong, [])
})

test('calls between peers are made and served only through endpoints', () => {
  // The client of Kubo's API is also called `rpc`, but takes an object.
  const direct = /\b(rpc|network)\.(call|handle)\((?!\s*\{)/
  assert.deepEqual(
    modules.filter(({ path, text }) => path.startsWith('cluster/') && direct.test(text)).map(({ path }) => path),
    ['cluster/net/endpoint.ts']
  )
})

test('the environment is read in one place, and the exit code is set in one place', () => {
  const users = (what: RegExp, owner: RegExp) =>
    modules.filter(({ path, text }) => what.test(text) && !owner.test(path)).map(({ path }) => path)
  assert.deepEqual(users(/(?<![#.\w])process\.env\b/, /^cli\/config\/environment\.ts$/), [])
  assert.deepEqual(users(/(?<![#.\w])process\.exitCode\b/, /^cli\/main\.ts$/), [])
})

test('imports, also those of types, form no cycle', () => {
  const byPath = new Map(modules.map(module => [module.path, module]))
  const done = new Set<string>()
  const visit = (path: string, trail: readonly string[]): void => {
    assert.ok(!trail.includes(path), `cycle: ${[...trail, path].join(' -> ')}`)
    if (done.has(path)) return
    for (const target of byPath.get(path)?.imports ?? []) if (isLocal(target)) visit(target, [...trail, path])
    done.add(path)
  }
  for (const { path } of modules) visit(path, [])
})

test('the core imports no feature, and only the two entry points import the list of features', () => {
  const isOfFeature = (path: string) => path.startsWith('cluster/features/')
  const core = modules.filter(({ path }) => path.startsWith('cluster/') && !isOfFeature(path))
  assert.deepEqual(core.flatMap(({ path, imports }) => imports.filter(isOfFeature).map(target => `${path} imports ${target}`)).sort(), [
    'cluster/peer.ts imports cluster/features/features.ts',
    'cluster/stopped-peer.ts imports cluster/features/features.ts'
  ])
})

test('each folder of a feature has one entry, which the list of features imports', () => {
  const listed = modules.find(({ path }) => path === 'cluster/features/features.ts')?.imports ?? []
  const folders = new Set(modules.flatMap(({ path }) => /^cluster\/features\/([^/]+)\//.exec(path)?.[1] ?? []))
  assert.deepEqual(
    listed.filter(path => path.endsWith('-feature.ts')).sort(),
    [...folders].map(name => `cluster/features/${name}/${name}-feature.ts`).sort()
  )
})

test('the folders of a top-level folder, the features, and the subjects of health, state and tracker form no cycle', () => {
  for (const parent of [...topFolders, ...['features', 'health', 'state', 'tracker'].map(name => `cluster/${name}`)]) {
    const below = new Map<string, Set<string>>()
    const isInside = (path: string) => path.startsWith(`${parent}/`)
    // A file that lies in the parent itself stands for itself.
    const childOf = (path: string) => path.slice(parent.length + 1).split('/')[0] ?? ''
    for (const { path, imports } of modules.filter(module => isInside(module.path))) {
      const children = below.get(childOf(path)) ?? new Set()
      for (const target of imports) if (isInside(target) && childOf(target) !== childOf(path)) children.add(childOf(target))
      below.set(childOf(path), children)
    }
    const done = new Set<string>()
    const visit = (child: string, trail: readonly string[]): void => {
      assert.ok(!trail.includes(child), `cycle: ${[...trail, child].join(' -> ')}`)
      if (done.has(child)) return
      for (const target of below.get(child) ?? []) visit(target, [...trail, child])
      done.add(child)
    }
    for (const child of below.keys()) visit(child, [])
  }
})

test('each file that a README of the source names exists', () => {
  const missing = topFolders
    .flatMap(topFolder => globSync(`${topFolder}/**/README.md`, { cwd: root }))
    .flatMap(page =>
      namesIn(readFileSync(join(root, page), 'utf8'))
        .filter(
          ({ name, within }) => ![join(dirname(page), within), dirname(page), ''].some(folder => existsSync(join(root, folder, name)))
        )
        .map(({ name }) => `${page} names ${name}`)
    )
  assert.deepEqual(missing, [])
})

/** Names of source files, in backticks. Below a heading such as "## `config/`", they are names in that folder. */
function namesIn(page: string): readonly { readonly name: string; readonly within: string }[] {
  let within = ''
  return page.split('\n').flatMap(line => {
    if (line.startsWith('#')) within = /^#+ `([\w/-]+\/)`/.exec(line)?.[1] ?? ''
    return [...line.matchAll(/`([\w./-]+\.(?:ts|js))`/g)].map(({ 1: name = '' }) => ({ name, within }))
  })
}

test('property tests get fast-check with a seed', () => {
  const unseeded = globSync('test/**/*.ts', { cwd: root }).filter(path =>
    /from 'fast-check'$/m.test(readFileSync(join(root, path), 'utf8'))
  )
  assert.deepEqual(unseeded, ['test/support/fast-check.ts'])
})

test('no grab bags, no default exports', () => {
  assert.deepEqual(
    modules.filter(({ path }) => /(^|\/)(utils?|helpers?|manager|impl|common|misc)\b/.test(path)).map(({ path }) => path),
    []
  )
  assert.deepEqual(
    modules.filter(({ text }) => /^export default\b/m.test(text)).map(({ path }) => path),
    []
  )
})

test('loops, pools, state files and outbound HTTP are each written once', () => {
  const users = (what: RegExp, where = /^/) =>
    modules
      .filter(({ path, text }) => where.test(path) && what.test(text))
      .map(({ path }) => path)
      .sort()
  assert.deepEqual(users(/\brunWorker\(/), ['src/runtime/lifetime.ts'])
  assert.deepEqual(users(/Promise\.all(Settled)?\(\s*Array\.from\(\{ length: .*\}, \w+\)/), [])
  assert.deepEqual(users(/\brename\(.*\.new`/), ['src/runtime/files.ts'])
  // The probe and the files in cli/up call only daemons on this machine.
  assert.deepEqual(users(/(http-agent|request-once)\.ts'|import\('undici'\)|(?<![#.\w])fetch\(/, /^cli\//), [
    'cli/http-client.ts',
    'cli/probe.ts',
    'cli/up/built-in-node/neighbours.ts',
    'cli/up/etcd.ts',
    'cli/up/nodes/migration.ts'
  ])
  // Outside browsers, every call is made by undici, except those that http-proxy and kubo-rpc-client make.
  assert.deepEqual(users(/from 'undici\/|(?<![#.\w]|async )fetch\(/, /^(?!proxy\/dashboard\/page)/), [
    'src/client/fetch-transport.ts',
    'src/runtime/http-agent.ts'
  ])
  assert.deepEqual(users(/import \{[^}]*\b(get|request|Agent)\b[^}]*\} from 'node:https?'/), ['proxy/gateway/kubo-gateways.ts'])
})

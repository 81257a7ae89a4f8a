/**
 * Builds the bundle that `cli/bin.js` starts: the command line, the peer and their packages in a few large files. They start in half the time
 * of the thousand modules that they are made from.
 *
 * Usage: node cli/bundle.js [FOLDER]; FOLDER is `dist` by default. A bundle that is up to date is left as it is.
 */
import { randomUUID } from 'node:crypto'
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, join, relative, resolve } from 'node:path'

const root = dirname(import.meta.dirname)
const folder = resolve(process.argv[2] ?? join(root, 'dist'))
const list = join(folder, 'program/sources.json')
/** A running peer loads some files late, so those of earlier bundles stay for a while. */
const keptMs = 86_400_000

const before = sources()
if (!existsSync(list) || readFileSync(list, 'utf8') !== before) {
  const { build } = await import('esbuild')
  const { outputFiles, metafile } = await build({
    absWorkingDir: root,
    // `up` looks for the program of the built-in node in the folder beside its own.
    entryPoints: {
      'program/main': 'cli/main.ts',
      'built-in-node/main': './cli/up/built-in-node/main.ts'
    },
    outdir: folder,
    chunkNames: 'program/[name]-[hash]',
    bundle: true,
    splitting: true,
    write: false,
    metafile: true,
    format: 'esm',
    platform: 'node',
    target: 'node26',
    // Names stay as they are, for stack traces, which also need short lines.
    minifyWhitespace: true,
    minifySyntax: true,
    lineLimit: 160,
    // `bundle-licences.js` collects them in one file.
    legalComments: 'none',
    // With this, as in Node.js itself, undici leaves out its second, experimental HTTP parser.
    define: { esbuildDetection: 'true' },
    // Its binary is found from its own folder.
    external: ['classic-level'],
    plugins: [builtins(), parts(), smaller()]
  })
  for (const { path, text } of outputFiles) replace(path, text)
  replace(join(folder, 'program/metafile.json'), JSON.stringify({ outputs: metafile.outputs }))
  const made = new Set(outputFiles.map(({ path }) => path))
  for (const name of readdirSync(join(folder, 'program'))) {
    const path = join(folder, 'program', name)
    if (name.endsWith('.js') && !made.has(path) && statSync(path).mtimeMs < Date.now() - keptMs) rmSync(path, { force: true })
  }
  // Written last, and only if no source has changed meanwhile: `bin.js` uses the bundle as long as this list matches the sources.
  if (sources() === before) replace(list, before)
}

/** The present sources, as `bin.js` compares them: path, size, and time of the last change of any kind. */
function sources() {
  const files = ['src', 'proxy', 'cluster', 'cli'].flatMap(top =>
    readdirSync(join(root, top), { recursive: true, encoding: 'utf8' })
      .map(name => `${top}/${name}`)
      // The dashboard has its own bundle.
      .filter(name => name.endsWith('.ts') && !name.startsWith('proxy/dashboard/page/'))
  )
  // npm writes the last one whenever it changes a package.
  const rows = [...files.sort(), 'cli/bundle.js', 'package.json', 'node_modules/.package-lock.json'].map(name => {
    const { size = 0, ctimeMs = 0 } = statSync(join(root, name), { throwIfNoEntry: false }) ?? {}
    return [name, size, ctimeMs]
  })
  return JSON.stringify(rows)
}

/** Atomic, because other processes may write or read the file at the same time. @param {string} path @param {string | Uint8Array} contents */
function replace(path, contents) {
  mkdirSync(dirname(path), { recursive: true })
  const fresh = `${path}.${randomUUID()}`
  writeFileSync(fresh, contents)
  renameSync(fresh, path)
}

/**
 * Takes only what is used from the modules of Node.js. An import of `node:http` reads all that it exports, and so loads the `fetch` and
 * `WebSocket` of Node.js, which takes 0.1 s.
 *
 * @returns {import('esbuild').Plugin}
 */
function builtins() {
  return {
    name: 'builtins',
    setup(build) {
      build.onResolve({ filter: /^(node:)?[\w/]+$/ }, ({ path, kind, importer }) => {
        if (!isBuiltin(path)) return undefined
        const name = path.replace(/^(node:)?/, 'node:')
        const isLate = name === 'node:http2' && importer.includes('/undici/')
        return { path: name, namespace: isLate ? 'late' : kind === 'require-call' ? 'required' : 'imported', sideEffects: false }
      })
      // undici needs it only for servers that speak HTTP/2. It takes as long to load as all of undici.
      build.onLoad({ filter: /./, namespace: 'late' }, ({ path }) => ({
        contents: `module.exports = {
          constants: ${JSON.stringify(process.getBuiltinModule('http2').constants)},
          connect: (...given) => process.getBuiltinModule('${path}').connect(...given)
        }`
      }))
      build.onLoad({ filter: /./, namespace: 'required' }, ({ path }) => ({
        contents: `module.exports = process.getBuiltinModule('${path}')`
      }))
      build.onLoad({ filter: /./, namespace: 'imported' }, async ({ path }) => {
        const all = `process.getBuiltinModule('${path}')`
        const names = Object.keys(await import(path)).filter(name => /^\w+$/.test(name) && name !== 'default')
        const parts = names.map((name, index) => {
          // Most commands could use HTTPS, and few do.
          const isLate = path === 'node:https' && name !== 'globalAgent'
          const late = /^[A-Z]/.test(name)
            ? `class { constructor(...given) { return new (${all}.${name})(...given) } }`
            : `(...given) => ${all}.${name}(...given)`
          return `const part${index} = ${isLate ? late : `/* @__PURE__ */ part('${name}')`}; export { part${index} as ${name} }`
        })
        const whole = `const all = /* @__PURE__ */ ${all}; const part = name => all[name]; export default all`
        return { contents: [whole, ...parts].join('\n') }
      })
    }
  }
}

/**
 * Keeps the number of files small, because Node.js takes most of a millisecond to load each. esbuild makes a file for each set of entry
 * points that share a module. So every entry point but `main.ts` takes all that most commands need, and the daemon takes the whole peer.
 *
 * @returns {import('esbuild').Plugin}
 */
function parts() {
  const common = [
    'cli/main.ts',
    'cli/peer-command.ts',
    'cli/members.ts',
    'cli/option-values.ts',
    'src/status/format.ts',
    'src/text/counted.ts'
  ]
  const peer = ['./cli/daemon/daemon.ts', './cli/daemon/startup-server.ts', './cluster/peer.ts', './proxy/servers.ts']
  /** @param {string} path */
  const exportsOf = async path => {
    if (path.startsWith('.')) return `export * from '${path}'`
    // Of a CommonJS package, esbuild would export only `default`.
    return `export { ${Object.keys(await import(path)).filter(name => /^\w+$/.test(name))} } from '${path}'`
  }
  return {
    name: 'parts',
    setup(build) {
      build.onResolve({ filter: /./ }, ({ path, kind, resolveDir }) => {
        if (kind !== 'dynamic-import' && (kind !== 'entry-point' || path.endsWith('cli/main.ts'))) return undefined
        const name = path.startsWith('.') ? `./${relative(root, join(resolveDir, path))}` : path
        return { path: peer.includes(name) ? 'peer' : name, namespace: 'part' }
      })
      build.onLoad({ filter: /./, namespace: 'part' }, async ({ path }) => {
        const exported = await Promise.all((path === 'peer' ? peer : [path]).map(exportsOf))
        return { contents: [...common.map(file => `import './${file}'`), ...exported].join('\n'), resolveDir: root }
      })
    }
  }
}

/** Replaces parts of packages that are slow to load and not needed here. @returns {import('esbuild').Plugin} */
function smaller() {
  return {
    name: 'smaller',
    setup(build) {
      // yargs measures text with a later version, which divides it into graphemes: the tables for that take 40 ms to load.
      build.onResolve({ filter: /^string-width$/ }, () => ({ path: join(root, 'node_modules/string-width/index.js') }))
      // Its main file is UMD, whose calls of `require` esbuild cannot follow.
      build.onResolve({ filter: /^jsonc-parser$/ }, () => ({ path: join(root, 'node_modules/jsonc-parser/lib/esm/main.js') }))
      // Our servers give fastify their own compilers.
      build.onResolve({ filter: /^@fastify\/(ajv-compiler|fast-json-stringify-compiler)$/ }, ({ path }) => ({ path, namespace: 'unused' }))
      build.onLoad({ filter: /./, namespace: 'unused' }, () => ({ contents: '' }))
      // zod brings its messages in fifty languages.
      build.onLoad({ filter: /zod\/v4\/locales\/[\w-]+\.js$/ }, ({ path }) =>
        /\/(en|index)\.js$/.test(path) ? undefined : { contents: 'export default () => ({})' }
      )
    }
  }
}

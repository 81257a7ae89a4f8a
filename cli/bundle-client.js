/**
 * Replaces the compiled `src/runtime/http-agent.js` by an ES module that contains its part of undici. undici is CommonJS, and a bundle of ES
 * modules has no `require` for the modules of Node.js: a user's program would end with `Dynamic require of "node:assert" is not supported`.
 *
 * Usage, after tsc: node cli/bundle-client.js [FOLDER]; FOLDER is `dist` by default.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { isBuiltin } from 'node:module'
import { dirname, join, resolve } from 'node:path'
import { build } from 'esbuild'

const root = dirname(import.meta.dirname)
const outfile = resolve(process.argv[2] ?? join(root, 'dist'), 'src/runtime/http-agent.js')

const { metafile } = await build({
  absWorkingDir: root,
  entryPoints: ['src/runtime/http-agent.ts'],
  outfile,
  bundle: true,
  metafile: true,
  format: 'esm',
  platform: 'node',
  target: 'node26',
  banner: { js: `/*! Contains parts of undici.\n\n${readFileSync(join(root, 'node_modules/undici/LICENSE'), 'utf8')}*/` },
  plugins: [
    {
      name: 'builtins',
      setup(build) {
        build.onResolve({ filter: /^[^.]/ }, ({ path }) => (isBuiltin(path) ? { path, namespace: 'builtin' } : undefined))
        build.onLoad({ filter: /./, namespace: 'builtin' }, ({ path }) => ({
          contents: `module.exports = process.getBuiltinModule('${path}')`
        }))
      }
    }
  ]
})
rmSync(`${outfile}.map`, { force: true })
writeFileSync(join(dirname(outfile), 'metafile.json'), JSON.stringify(metafile))

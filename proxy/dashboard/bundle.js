/**
 * Bundles the dashboard. `node proxy/dashboard/bundle.js FOLDER` writes the files for the package. Written in JavaScript, so that the
 * compiled program can load it too.
 */
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { build, stop } from 'esbuild'

const self = fileURLToPath(import.meta.url)
const folder = join(dirname(self), 'page')
const staticFiles = ['index.html', 'icon.svg', 'icon-alarm.svg']
/** The first versions with `light-dark()`, which the colours need. */
const target = ['chrome123', 'firefox120', 'safari17.5']

/** Does for the sources what `browser` in package.json does for the compiled files. @type {import('esbuild').Plugin} */
export const withoutDescriptions = {
  name: 'without descriptions',
  setup: ({ onResolve }) =>
    onResolve({ filter: /\/descriptions\.ts$/ }, () => ({ path: join(folder, '../../../src/api/no-descriptions.ts') }))
}

/**
 * @returns {Promise<{ files: ReadonlyMap<string, Uint8Array>, sources: readonly string[], metafile: import('esbuild').Metafile }>}
 *   the files by name, the paths of their sources, and esbuild's record of what each file contains
 * @throws {Error} if a source does not compile
 */
export async function bundlePage() {
  const { outputFiles, metafile } = await build({
    entryPoints: { app: join(folder, 'main.ts'), style: join(folder, 'style.css') },
    absWorkingDir: folder,
    outdir: folder,
    bundle: true,
    minify: true,
    charset: 'utf8',
    write: false,
    metafile: true,
    format: 'esm',
    platform: 'browser',
    logLevel: 'silent',
    plugins: [withoutDescriptions],
    target
  })
  // Otherwise esbuild's child process would keep running.
  await stop()
  const files = new Map(outputFiles.map(({ path, contents }) => [basename(path), contents]))
  for (const name of staticFiles) files.set(name, minifiedMarkup(await readFile(join(folder, name), 'utf8')))
  return { files, metafile, sources: [...Object.keys(metafile.inputs), ...staticFiles].map(path => resolve(folder, path)) }
}

/** Drops the indentation, and the comments that fill a line. @param {string} markup */
function minifiedMarkup(markup) {
  return new TextEncoder().encode(markup.replace(/^ *(<!--.*-->\n)?/gm, ''))
}

if (process.argv[1] === self) {
  const outFolder = resolve(process.argv[2] ?? 'dist/program/page')
  await mkdir(outFolder, { recursive: true })
  const { files, metafile } = await bundlePage()
  for (const [name, bytes] of files) await writeFile(join(outFolder, name), bytes)
  await writeFile(join(outFolder, 'metafile.json'), JSON.stringify(metafile))
}

/** The client as a bundler makes it for the web pages of users. */
import { resolve } from 'node:path'
import { build } from 'esbuild'
// @ts-expect-error: the file is JavaScript.
import { withoutDescriptions } from '../../proxy/dashboard/bundle.js'

const root = resolve(import.meta.dirname, '../..')

interface Bundle {
  readonly text: string
  readonly warnings: readonly string[]
}

export async function bundled(): Promise<Bundle> {
  const { outputFiles, warnings } = await build({
    entryPoints: [resolve(root, 'src/browser.ts')],
    absWorkingDir: root,
    bundle: true,
    minify: true,
    write: false,
    format: 'esm',
    platform: 'browser',
    plugins: [withoutDescriptions]
  })
  return { text: outputFiles[0]?.text ?? '', warnings: warnings.map(({ text }) => text) }
}

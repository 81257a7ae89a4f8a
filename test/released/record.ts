/** Records what the last release offers to programs and scripts, from its commit. The tests in this folder compare the code with it. */
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { released, releasedProgram } from '../support/releases.ts'
import { commandsIn, type Entries, exportsIn, openApiIn } from './surface.ts'

const checkout = join(await releasedProgram(released), '../..')
const folder = join(import.meta.dirname, 'recorded')

/** Each entry gets one line, so that a diff names what a release has changed. */
function record(file: string, entries: Entries): void {
  const lines = Object.entries(entries).map(([key, value]) => `${JSON.stringify(key)}: ${JSON.stringify(value)}`)
  writeFileSync(join(folder, file), `{\n${lines.sort().join(',\n')}\n}\n`)
}

mkdirSync(folder, { recursive: true })
record('openapi.json', await openApiIn(checkout))
record('commands.json', await commandsIn(checkout))
record('exports.json', await exportsIn(checkout))

/** The script of ordinary use gives the same results with the last release and with today's code. */
import assert from 'node:assert/strict'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { bin } from '../../support/command.ts'
import { isKnown, released, releasedProgram, releases } from '../../support/releases.ts'
import { complaintsOf, differencesOf, withCorrections } from './differences.ts'
import { correctedValues, intendedDifferences } from './intended-differences.ts'
import { script } from './script.ts'
import { namesOf } from './steps.ts'
import { type Transcript, transcriptOf } from './transcript.ts'

// Covers: cli, proxy/kubo, proxy/rest, src/api, src/pin-files

const { TEST_RELEASE, TEST_CANDIDATE, TEST_TRANSCRIPTS } = process.env
const release = TEST_RELEASE ? commitOf(TEST_RELEASE) : released
const skip = !(await isKnown(release)) && `the released commit ${release} is not in this clone`

test('ordinary use has the results of the last release, except for the listed differences', { skip, timeout: 900_000 }, async () => {
  const oldProgram = await releasedProgram(release)
  const newProgram = TEST_CANDIDATE ? await releasedProgram(commitOf(TEST_CANDIDATE)) : bin

  const runs = [transcriptOf(script, oldProgram), transcriptOf(script, newProgram)] as const
  // Both sides have stopped their processes before a failure of one ends the test.
  await Promise.allSettled(runs)
  const transcripts = { old: await runs[0], new: await runs[1] }

  if (TEST_TRANSCRIPTS) await save(transcripts, TEST_TRANSCRIPTS)
  const areListed = release === released && !TEST_CANDIDATE
  const found = differencesOf({ ...transcripts, old: withCorrections(transcripts.old, areListed ? correctedValues : []) })
  const complaints = [...complaintsOf(found, areListed ? intendedDifferences : []), ...wrongOutcomesOf(transcripts.new)]
  if (complaints.length > 0) assert.fail(['These steps differ. See test/e2e/last-release/README.md.', ...complaints].join('\n\n'))
})

function commitOf(version: string): string {
  const [, commit] = Object.entries(releases).find(([name]) => name === version) ?? []
  return commit ?? assert.fail(`${version} is none of the releases ${Object.keys(releases).join(', ')}`)
}

function wrongOutcomesOf(transcript: Transcript): readonly string[] {
  return [...namesOf(script)].flatMap(([{ fails = false }, name]) => {
    const { hasFailed, lines = [], messages = '' } = transcript.get(name) ?? {}
    if (hasFailed === fails) return []
    return [`${name}\n  should ${fails ? 'fail' : 'succeed'}, but gives: ${[...lines.slice(0, 5), messages].join('\n    ').trim()}`]
  })
}

async function save(transcripts: Readonly<Record<string, Transcript>>, folder: string): Promise<void> {
  await mkdir(folder, { recursive: true })
  for (const [side, transcript] of Object.entries(transcripts)) {
    const paragraphs = Array.from(transcript, ([name, { lines }]) => `## ${[name, ...lines].join('\n')}\n`)
    await writeFile(join(folder, `${side}.txt`), paragraphs.join(''))
  }
}

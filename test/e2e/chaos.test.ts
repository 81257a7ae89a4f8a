/**
 * Three short rounds of chaos with a fixed seed, in which each nemesis strikes once. The long run adds daemons with planted bugs, which such
 * rounds must find.
 */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { describe, test } from 'node:test'
import { promisify } from 'node:util'
import { whyNoChaos } from '../chaos/requirements.ts'
import { withoutEtcd } from '../support/etcd.ts'
import { isLongRun } from '../support/long-run.ts'

// Covers: cluster/raft, cluster/consensus, cluster/net

const program = resolve(import.meta.dirname, '../chaos/main.ts')
const run = promisify(execFile)

interface Summary {
  readonly strikes: number
  readonly violations: number
  readonly undecided: number
  readonly acknowledged: number
}

async function chaos(words: readonly string[]): Promise<{ code: number; summary: Summary; output: string }> {
  const settled = await run(process.execPath, [program, '--untimed', '--light', ...words], { maxBuffer: 64 << 20 }).then(
    ({ stdout }) => ({ code: 0, stdout }),
    (error: { code: number; stdout: string; stderr: string }) => {
      // 1 is a failed round; anything else is a harness that failed.
      assert.ok(error.code === 1 && error.stdout !== '', error.stderr)
      return { code: 1, stdout: error.stdout }
    }
  )
  const lines = settled.stdout.trimEnd().split('\n')
  return { code: settled.code, summary: JSON.parse(lines.at(-1) ?? ''), output: settled.stdout }
}

describe('process chaos', { skip: whyNoChaos() ?? false }, () => {
  for (const [title, nemeses] of [
    [
      'a kill of all, a cut, a full disk and a member that goes and comes back',
      ['kill-all', 'cut-leader', 'cut-halves', 'full-disk', 'churn']
    ],
    ['a one-way cut, a frozen leader, a failing disk and clocks that jump', ['one-way', 'freeze-leader', 'failing-disk', 'clock']]
  ] as const) {
    // Evidence for: A peer lists every change that it has acknowledged; The network splits; A member is sick; A peer's disk is full
    // Evidence for: A peer's disk fails; One clock is wrong; RS8; RS40; RS41; RS61; RS62
    test(`${title} under load: what clients saw can be explained`, async () => {
      const { summary, output } = await chaos(['--nemesis', nemeses.join('+'), '--seconds', '1', '--seed', '1'])
      assert.deepEqual([summary.violations, summary.undecided], [0, 0], output)
      assert.equal(summary.strikes, nemeses.length)
      assert.ok(summary.acknowledged > 100, output)
    })
  }

  // Evidence for: An acknowledged pin is not forgotten
  test('all of etcd is killed under load: what clients saw can be explained, and no Kubo lacks a block', {
    skip: withoutEtcd
  }, async () => {
    const { summary, output } = await chaos(['--engine', 'etcd', '--nemesis', 'kill-etcd', '--seconds', '1', '--seed', '1'])
    assert.deepEqual([summary.violations, summary.undecided], [0, 0], output)
    assert.ok(summary.acknowledged > 50, output)
  })

  if (!isLongRun) return
  for (const [mutation, nemesis, engine] of [
    ['takes-half-for-a-majority', 'cut-halves', 'raft'],
    ['does-not-compare-what-a-change-was-planned-on', 'none', 'etcd']
  ] as const) {
    test(`a daemon that ${mutation.replaceAll('-', ' ')} is detected`, { skip: engine === 'etcd' && withoutEtcd }, async () => {
      const outputs: string[] = []
      // A seed fixes the faults, not how real processes interleave, so the search for the bug has up to four rounds.
      for (const seed of ['5', '6', '7', '8']) {
        const keep = await mkdtemp(join(tmpdir(), 'flotilla-found-out-'))
        const words = ['--engine', engine, '--mutation', mutation, '--nemesis', nemesis, '--seconds', '6', '--seed', seed, '--keep', keep]
        const { code, summary, output } = await chaos(words).finally(() => rm(keep, { recursive: true }))
        outputs.push(output)
        if (summary.violations === 0) continue
        assert.equal(code, 1, output)
        return
      }
      assert.fail(`not in ${outputs.length} rounds:\n${outputs.join('\n')}`)
    })
  }
})

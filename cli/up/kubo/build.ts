/** Builds Kubo from source, with Go. */
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import { cacheKubo, kuboVersion } from './cache.ts'
import { runProgram } from './run-program.ts'

/**
 * The go.mod of Kubo replaces go-libp2p by a fork, but Go ignores such a replacement in a dependency. The released go-libp2p works with
 * these versions of the modules that the fork is made for.
 */
const replaced = [
  'replace github.com/quic-go/quic-go => github.com/quic-go/quic-go v0.60.0',
  'replace github.com/quic-go/webtransport-go => github.com/quic-go/webtransport-go v0.11.1'
]
const buildMs = 1_500_000

/** @returns the path of the program in the cache @throws Error with the reason */
export async function buildKubo({ say, signal }: { readonly say: (line: string) => void } & Abortable): Promise<string> {
  say(`Building Kubo ${kuboVersion} with Go (some minutes, once) …`)
  const started = performance.now()
  await using temporary = await mkdtempDisposable(join(tmpdir(), 'flotilla-kubo-'))
  const folder = temporary.path
  using _ticker = setInterval(() => say(`… still building, ${Math.round((performance.now() - started) / 1_000)} s`), 15_000)
  // "require" in place of "go get", which needs the list of versions, and not every module proxy has it.
  await writeFile(
    join(folder, 'go.mod'),
    ['module build', 'go 1.27', `require github.com/ipfs/kubo v${kuboVersion}`, ...replaced, ''].join('\n')
  )
  await writeFile(join(folder, 'tools.go'), '//go:build tools\npackage tools\nimport _ "github.com/ipfs/kubo/cmd/ipfs"\n')
  const program = join(folder, 'ipfs')
  const args = ['build', '-mod=mod', '-o', program, 'github.com/ipfs/kubo/cmd/ipfs']
  await runProgram('go', args, { as: 'go', cwd: folder, timeoutMs: buildMs, signal })
  const cached = await cacheKubo(program, { signal })
  say(`Kubo ${kuboVersion} is in ${cached}`)
  return cached
}

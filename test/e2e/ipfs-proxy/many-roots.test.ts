/** Random calls with many roots, to Kubo and through the proxy in front of its twin. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { exchange, multipart, multipartType, request } from '../../support/http-bytes.ts'
import { runsFactor, seededRandom } from '../../support/long-run.ts'
import { until } from '../../support/until.ts'
import { type Content, nowhere } from './case.ts'
import { startTwins } from './twins.ts'

// Covers: proxy/kubo, cluster/pins

interface Call {
  readonly path: string
  readonly files?: readonly (string | Buffer)[]
}

/** Stands for a part that is a folder, which `block/put` refuses. */
const folder = Buffer.alloc(0)

// Evidence for: IPFS proxy, several roots
test('calls with many roots, duplicates and a failing argument get the answers of Kubo, and leave its pins', {
  timeout: 600_000
}, async () => {
  await using twins = await startTwins()
  const { plain, behind, daemon, content } = twins
  const calls = new RandomCalls(content)
  let failures = 0
  for (let round = 0; round < 4 * runsFactor; round++) {
    for (const draw of calls.kinds) {
      const call = draw(round, Object.keys(await pinsAt(plain.rpc)))
      const [expected, answer] = await Promise.all([send(plain.rpc, call), send(daemon.port, call)])
      assert.deepEqual(answer, expected, call.path)
      if (expected.error !== undefined) failures++
      const pins = await pinsAt(plain.rpc)
      assert.deepEqual(await pinsAt(daemon.port), pins, call.path)
      // A peer does not pin a copy again just to rename it.
      const isSame = async () => isDeepStrictEqual(Object.keys(await pinsAt(behind.rpc)), Object.keys(pins))
      await until('the Kubo behind the proxy has the same pins', isSame)
    }
  }
  assert.ok(failures >= 6, `only ${failures} calls have failed`)
})

class RandomCalls {
  readonly #random = seededRandom()
  readonly #content: Content

  constructor(content: Content) {
    this.#content = content
  }

  /** In odd rounds, each call that can fail gets a bad argument. */
  readonly kinds: readonly ((round: number, pinned: readonly string[]) => Call)[] = [
    // These are the files of `blocks`, so some are pinned already.
    round => ({ path: `add?pin-name=add-${round}`, files: this.#numbers(25, 60).map(number => `block ${number}`) }),
    round => ({
      path: 'block/put?pin=true',
      files: this.#spoiled<string | Buffer>(
        round,
        this.#numbers(12, 12).map(number => `raw ${round} ${number}`),
        [folder]
      )
    }),
    round => ({ path: 'dag/put?pin=true', files: this.#numbers(8, 8).map(number => JSON.stringify({ round, number })) }),
    () => ({ path: 'dag/import', files: this.#numbers(3, 2).map(number => this.#content.cars[number] ?? '') }),
    round => {
      const cids = this.#spoiled(round, this.#blocks(25), [nowhere, `${this.#content.folder}/missing`, 'no-cid'])
      return { path: `pin/add?offline=true&name=pin-${round}&${argumentsOf(cids)}` }
    },
    (round, pinned) => {
      const cids = pinned.filter(() => this.#random() < 0.6)
      return { path: `pin/rm?${argumentsOf(this.#spoiled(round, cids, [nowhere, 'no-cid', ...cids.slice(0, 2)]))}` }
    },
    // This one fails at the first recursive pin.
    round => ({ path: `pin/add?recursive=false&name=direct-${round}&${argumentsOf(this.#blocks(6))}` })
  ]

  #numbers(count: number, below: number): readonly number[] {
    return Array.from({ length: count }, () => Math.floor(this.#random() * below))
  }

  #blocks(count: number): readonly string[] {
    const { blocks } = this.#content
    return this.#numbers(count, blocks.length).map(number => blocks[number] ?? '')
  }

  #spoiled<T>(round: number, items: readonly T[], bad: readonly T[]): readonly T[] {
    const [at = 0] = this.#numbers(1, items.length)
    const [which = 0] = this.#numbers(1, bad.length)
    return round % 2 === 0 ? items : items.toSpliced(at, 0, ...bad.slice(which, which + 1))
  }
}

function argumentsOf(cids: readonly string[]): string {
  return cids.map(cid => `arg=${cid}`).join('&')
}

/** Kubo reports the late error of an upload in a trailer, and the proxy as the last value. */
async function send(
  port: number,
  { path, files }: Call
): Promise<{ readonly lines: readonly string[]; readonly error: string | undefined }> {
  const form =
    files &&
    multipart(
      ...files.map((content, at) => ({ filename: `file-${at}`, content, ...(content === folder && { type: 'application/x-directory' }) }))
    )
  const bytes = request(`POST /api/v0/${path}`, form && { headers: [multipartType], body: form })
  const { answers } = await exchange(port, { steps: [bytes], isLeft: true }, 120_000)
  const { body, trailers } = answers[0] ?? assert.fail(`${path} got no answer`)
  const all = String(body).split('\n').filter(Boolean)
  const lines = all.filter(line => !line.includes('"Type":"error"'))
  const error = all.length > lines.length ? JSON.parse(all.at(-1) ?? '').Message : trailers.find(([name]) => name === 'X-Stream-Error')?.[1]
  // Kubo keeps the roots of archives in a map.
  return { lines: path.startsWith('dag/import') ? lines.toSorted() : lines, error }
}

/** The mode and the name of each pin, in the order of the CIDs. */
async function pinsAt(port: number): Promise<Readonly<Record<string, unknown>>> {
  const list = async (type: string) => {
    const answer = await fetch(`http://127.0.0.1:${port}/api/v0/pin/ls?type=${type}&names=true`, { method: 'POST' })
    return Object.entries(((await answer.json()) as { Keys?: object }).Keys ?? {})
  }
  return Object.fromEntries([...(await list('recursive')), ...(await list('direct'))].toSorted(([one], [other]) => (one < other ? -1 : 1)))
}

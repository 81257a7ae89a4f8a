/** Follows the advice of `flotilla health`. Commands are taken from the message, so that wrong advice fails the test. */
import assert from 'node:assert/strict'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { PeerId, Problem, ProblemCode } from '../../src/types.ts'
import { until } from './until.ts'

type Asked = Pick<ClusterApi, 'overview'>

const timeoutMs = 90_000

/** @param about the member that the problem must concern */
export function untilProblem(peer: Asked, code: ProblemCode, about?: PeerId): Promise<Problem> {
  return until(`${code} begins`, () => problemOf(peer, code, about), timeoutMs)
}

export async function untilEnded(peer: Asked, code: ProblemCode): Promise<void> {
  await until(`${code} ends`, async () => (await problemOf(peer, code)) === undefined, timeoutMs)
}

/**
 * The arguments of the first quoted command in the advice that begins with `start`, such as `flotilla peers rm`.
 * @param values for placeholders such as TARGET
 */
export function advised(advice: Problem | string, start: string, values: Readonly<Record<string, string>> = {}): string[] {
  const text = typeof advice === 'string' ? advice : advice.help.map(({ text }) => text).join(' ')
  const command = text.split('"').find((part, at) => at % 2 === 1 && part.startsWith(start))
  assert.ok(command, `"${start}" is not advised in: ${text}`)
  const [, ...words] = command.split(' ')
  return words.map(word => values[word] ?? word.replace(/^'(.*)'$/, '$1'))
}

/** The environment variables that the advice sets. */
export function advisedVariables({ help }: Problem): Record<string, string> {
  return Object.fromEntries(help.flatMap(({ text }) => [...text.matchAll(/(CLUSTER_\w+)=(\w+)/g)].map(([, name, value]) => [name, value])))
}

async function problemOf(peer: Asked, code: ProblemCode, about?: PeerId): Promise<Problem | undefined> {
  const { problemDetails } = await peer.overview()
  return problemDetails?.find(problem => problem.code === code && (about === undefined || problem.peers.includes(about)))
}

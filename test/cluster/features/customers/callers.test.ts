/** What `Callers` does with each call, as seen from the cluster behind it. `released-access.txt` was recorded with the code of 0.3.0. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { Callers, type CallersParts } from '../../../../cluster/features/customers/callers.ts'
import { type Right, rights } from '../../../../src/api/rights.ts'
import { ClusterError, isFault } from '../../../../src/errors.ts'

test('each released call needs the same right as in 0.3.0, and treats a customer in the same way', async () => {
  const released = readFileSync(new URL('released-access.txt', import.meta.url), 'utf8')
    .trim()
    .split('\n')
  const names = released.map(line => line.slice(0, line.indexOf(':')))
  const observed = await Promise.all(names.map(async name => `${name}: ${await accessOf(name)}; customer: ${await treatmentOf(name)}`))
  // `flotilla get` needs the blocks of a customer's pins. The end-to-end test of versions checks that call.
  const isCompared = (line: string): boolean => !line.startsWith('readBlocks: read pin administer;')
  assert.deepEqual(observed.filter(isCompared), released.filter(isCompared))
})

async function accessOf(name: string): Promise<string> {
  const attempts = await Promise.all(rights.map(may => attempt(name, { may })))
  const { args, isAnswerWrapped, isInputWrapped } = await attempt(name, {})
  return [
    rights.filter((_, at) => !attempts[at]?.isRefused).join(' '),
    ...positionsOf('author', args),
    ...positionsOf('may', args),
    ...(isAnswerWrapped ? ['answer rechecked'] : []),
    ...(isInputWrapped ? ['input rechecked'] : [])
  ].join(', ')
}

async function treatmentOf(name: string): Promise<string> {
  const { isRefused, reached, args, isAnswerWrapped } = await attempt(name, { prefix: 'a/' })
  if (isRefused && reached === undefined) return 'refused'
  const asOther = await attempt(name, { prefix: 'a/', owner: 'b' })
  return [
    `calls ${reached ?? 'nothing'}`,
    ...positionsOf('scope', args),
    ...(isAnswerWrapped ? ['answer wrapped'] : []),
    ...(asOther.isRefused ? ['no other owner'] : [])
  ].join(', ')
}

function positionsOf(key: string, args: readonly unknown[]): readonly string[] {
  return args.flatMap((arg, at) => (key in Object(arg) ? [`${key} at ${at}`] : []))
}

/** Makes a call with a token, and reports the first call that reaches the cluster. */
async function attempt(name: string, { may = 'administer', prefix = '', owner }: { may?: Right; prefix?: string; owner?: string }) {
  const seen: { readonly name: string; readonly args: readonly unknown[] }[] = []
  const answer = (async function* () {})()
  const recorder =
    (name: string) =>
    (...args: unknown[]) => {
      seen.push({ name, args })
      return answer
    }
  const token = { name: 'a', may, prefix, hash: createHash('sha256').update('secret').digest('hex'), expireAt: null, bytesMax: null }
  const parts = {
    api: new Proxy({}, { get: (_, name: string) => recorder(name) }),
    shortages: { of: recorder('shortages') },
    tokens: () => ({ byName: new Map([['a', token]]) }),
    requireState() {},
    onUse() {},
    onSecret() {},
    nowMs: () => 0
  }
  const caller = new Callers(parts as unknown as CallersParts).holder('secret', '') // the first call needs no more
  assert.ok(!(caller instanceof ClusterError))
  let result: unknown
  let isRefused = false
  try {
    result = Reflect.get(caller.api, name)({ owner }, { owner }, { owner })
    await (isStream(result) ? Array.fromAsync(result) : result)
  } catch (error) {
    // Other errors come from code that reads the meaningless answer.
    isRefused = isFault(error, 'unauthorized')
  }
  const args = seen[0]?.args ?? []
  return { isRefused, reached: seen[0]?.name, args, isAnswerWrapped: result !== answer, isInputWrapped: isStream(args[0]) }
}

function isStream(value: unknown): value is AsyncIterable<unknown> {
  return Symbol.asyncIterator in Object(value)
}

test('a token is called expired only once a second clock has confirmed the time', () => {
  const token = { name: 'a', hash: createHash('sha256').update('secret').digest('hex'), expireAt: 5 }
  const codes = [0, 10].map(passedMs => {
    const parts = {
      tokens: () => ({ byName: new Map([['a', token]]) }),
      requireState() {},
      onSecret() {},
      nowMs: () => 10,
      time: { passedMs: () => passedMs }
    }
    const refusal = new Callers(parts as unknown as CallersParts).holder('secret', '') // a refusal needs no more
    return refusal instanceof ClusterError && refusal.fault.code
  })
  assert.deepEqual(codes, ['not_ready', 'unauthorized'])
})

test('a peer that is not ready accepts only the stored token of an operator, at the REST API, while it is cut off', () => {
  const outcomeOf = ({ prefix = '', secret = 'secret', isCutOff = true }, port: 'rest' | 'proxy' = 'rest') => {
    const token = { name: 'a', hash: createHash('sha256').update('secret').digest('hex'), expireAt: null, prefix }
    const parts = {
      tokens: () => ({ byName: new Map([['a', token]]) }),
      requireState: () => assert.fail(new ClusterError({ code: 'not_ready' }, 'no leader')),
      isCutOff: () => isCutOff,
      onUse() {},
      onSecret() {}
    }
    const caller = new Callers(parts as unknown as CallersParts).holder(secret, '', port) // a login needs no more
    return caller instanceof ClusterError ? caller.fault.code : 'accepted'
  }
  assert.equal(outcomeOf({}), 'accepted')
  for (const other of [{ prefix: 'a/' }, { secret: 'unknown' }, { isCutOff: false }]) assert.equal(outcomeOf(other), 'not_ready')
  assert.equal(outcomeOf({}, 'proxy'), 'not_ready')
})

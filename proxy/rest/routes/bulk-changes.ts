/** `POST /pins/changes`: bulk pins and unpins. */

import type { ClusterApi } from '../../../src/api/cluster-api.ts'
import { outcomeJson, requestedChangeJson, unreadableChange } from '../../../src/api/json/changes.ts'
import { ClusterError, invalid } from '../../../src/errors.ts'
import { changesInFile } from '../../../src/pin-files/change-files.ts'
import type { ChangeOutcome, WishedChange } from '../../../src/types.ts'
import { sendLines } from '../../http/reply.ts'
import { reverseProxyOf } from '../../http/reverse-proxy.ts'
import { refuseOwnerOptions } from '../../options/read-options.ts'
import { ReadAhead } from '../read-ahead.ts'
import { type RestRoute, route } from '../route.ts'

const keyLengthMax = 255

const changesRoute = route({
  method: 'POST',
  path: '/pins/changes',
  right: 'pin',
  summary: 'pins and unpins many CIDs',
  body: { type: 'application/json', description: 'a change on each line', schema: requestedChangeJson },
  answers: outcomeJson,
  isStream: true,
  errors: { 409: 'the `Idempotency-Key` belongs to a call with other changes' },
  answer: async ({ api, params: { owner }, query, body, signal }, reply) => {
    refuseOwnerOptions(query, 'POST /owners/{owner}/changes, or the field "request" of a change')
    const key = reply.request.headers['idempotency-key']
    if (key !== undefined && (typeof key !== 'string' || key === '' || key.length > keyLengthMax))
      throw invalid(`Idempotency-Key invalid: expected a text of at most ${keyLengthMax} characters`)
    using bytes = new ReadAhead(body, reply.raw)
    if (reverseProxyOf(reply.request.raw.rawHeaders) !== undefined) await bytes.fill()
    await sendLines(reply, outcomesOf(changesInFile(bytes), { api, key, owner, signal }), outcomeJson.write)
  }
})

export const bulkChangeRoutes: readonly RestRoute[] = [
  changesRoute,
  {
    ...changesRoute,
    path: '/owners/:owner/changes',
    id: 'change_owner_pins',
    summary: 'pins and unpins many CIDs, only under the prefix of a token',
    errors: { 409: `${changesRoute.errors?.[409]}, or there is no such token with a prefix` }
  }
]

/**
 * If the rest of the body cannot be parsed, the changes before it are still applied and reported. The error follows as a last outcome,
 * because most clients cannot read trailers. If no change has begun, the whole call is refused.
 */
async function* outcomesOf(
  changes: AsyncIterable<WishedChange>,
  { api, key, owner, signal }: { readonly api: ClusterApi } & NonNullable<Parameters<ClusterApi['changePins']>[1]>
): AsyncIterable<ChangeOutcome> {
  let failure: ClusterError | undefined
  const readable = async function* () {
    let count = 0
    try {
      for await (const change of changes) {
        count++
        yield change
      }
    } catch (error) {
      // A call with an idempotency key applies nothing until all of its changes have arrived.
      if (!(error instanceof ClusterError) || count === 0 || key !== undefined) throw error
      failure = invalid(`only the first ${count} changes were read: ${error.message}`, error)
      yield unreadableChange('', failure.message)
    }
  }
  yield* api.changePins(readable(), { key, ...(owner !== undefined && { owner }), signal })
  if (failure !== undefined) throw failure
}

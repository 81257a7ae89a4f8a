/** The irregular routes for tokens: the rights of the caller, and the removal of a customer with its trial. */

import { callerJson, customerRemovalJson } from '../../../src/api/customers.ts'
import { sendLines } from '../../http/reply.ts'
import { type RestRoute, route } from '../route.ts'

const cannotRemove = 'there is no such token with a prefix, or another token has the same prefix'

export const tokenRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/caller',
    right: 'read',
    id: 'caller',
    summary: 'shows the caller, its rights, and for a token its limits and usage',
    answers: callerJson,
    answer: async ({ caller }) => callerJson.write({ ...caller, ...(await caller.allowance?.()) })
  }),
  // The trial has its own method, so that a mistyped option cannot turn it into a removal.
  ...[true, false].map(isTrial =>
    route({
      method: isTrial ? 'GET' : 'DELETE',
      path: isTrial ? '/customers/:name/removal' : '/customers/:name',
      right: 'administer',
      id: isTrial ? 'try_remove_customer' : 'remove_customer',
      summary: isTrial ? 'tells whether a token can be removed with its pins' : 'revokes a token, and moves its pins into the trash',
      answers: customerRemovalJson,
      isStream: true,
      errors: { 409: cannotRemove },
      answer: ({ api, params, signal }, reply) =>
        sendLines(reply, api.removeCustomer(params.name ?? '', { isTrial, signal }), customerRemovalJson.write)
    })
  )
]

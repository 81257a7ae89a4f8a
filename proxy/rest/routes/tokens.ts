/** Routes for tokens with limited rights. */

import { z } from 'zod'
import {
  callerJson,
  changedTokenJson,
  customerRemovalJson,
  newTokenJson,
  removedTokenJson,
  rotatedTokenJson,
  tokenJson
} from '../../../src/api/customers.ts'
import { list } from '../../../src/api/json/values.ts'
import { rights } from '../../../src/api/rights.ts'
import { invalid } from '../../../src/errors.ts'
import { parseDuration } from '../../../src/text/codec.ts'
import { sendLines } from '../../http/reply.ts'
import { lazy } from '../lazy-schema.ts'
import { count, flag, oneOf, parsed, text } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const tokenOptions = lazy(() =>
  z.object({
    name: text().meta({ description: 'name of the token: up to 64 letters, digits, `.`, `@`, `-` and `_`' }),
    may: oneOf(rights).meta({ description: 'what the token allows', absent: '`pin`' }),
    prefix: text().meta({ description: 'its owner sees and changes only pins whose names begin with it', absent: 'all pins' }),
    for: parsed(parseDuration).meta({ description: 'validity, such as `720h`', absent: 'until it is removed' }),
    'max-pins': count().meta({ description: 'most pins under the prefix' }),
    'max-bytes': count().meta({ description: 'most bytes of these pins' }),
    'max-copies': count().meta({ description: 'most copies of each pin' })
  })
)

const editOptions = lazy(() => {
  const absent = 'it stays'
  return z.object({
    may: oneOf(rights).meta({ description: 'what the token allows', absent }),
    for: parsed(text => (text === 'unlimited' ? null : parseDuration(text))).meta({
      description: 'validity from now on, such as `720h`, or `unlimited`',
      absent
    }),
    'max-pins': parsed(limitOf).meta({ description: 'most pins under the prefix, or `unlimited`', absent }),
    'max-bytes': parsed(limitOf).meta({ description: 'most bytes of these pins, or `unlimited`', absent }),
    'max-copies': parsed(limitOf).meta({ description: 'most copies of each new pin, or `unlimited`', absent }),
    'end-grace': flag().meta({ description: '`true` ends the previous secret before its grace period is over' })
  })
})

const rotateOptions = lazy(() =>
  z.object({
    grace: parsed(parseDuration).meta({ description: 'how long the previous secret stays valid, such as `1h`', absent: 'it ends at once' })
  })
)

function limitOf(text: string): number | null {
  if (text === 'unlimited') return null
  if (!/^\d{1,16}$/.test(text)) throw invalid('expected a number, or "unlimited"')
  return Number(text)
}

const cannotChange = 'there is no such token, it is being removed, or a member has a version that cannot change tokens'
const cannotRemove = 'there is no such token with a prefix, another token has the same prefix, or a member has a version without the trash'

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
  route({
    method: 'GET',
    path: '/tokens',
    right: 'administer',
    id: 'tokens',
    summary: 'lists the tokens, without their secrets',
    answers: list(tokenJson),
    answer: async ({ api, signal }) => (await api.tokens({ signal })).map(tokenJson.write)
  }),
  route({
    method: 'POST',
    path: '/tokens',
    right: 'administer',
    id: 'add_token',
    summary: 'makes a token',
    query: tokenOptions,
    answers: newTokenJson,
    errors: { 409: 'there is a token with this name, or a member has a version without tokens' },
    answer: async ({ api, options, signal }) => {
      const { name = '', may, prefix, for: forMs, 'max-pins': pinsMax, 'max-bytes': bytesMax, 'max-copies': copiesMax } = options
      return newTokenJson.write(await api.addToken(name, { may, prefix, forMs, pinsMax, bytesMax, copiesMax, signal }))
    }
  }),
  route({
    method: 'GET',
    path: '/tokens/:name',
    right: 'administer',
    id: 'get_token',
    summary: 'shows a token, without its secret',
    answers: tokenJson,
    errors: { 409: 'there is no such token' },
    answer: async ({ api, params, signal }) => tokenJson.write(await api.token(params.name ?? '', { signal }))
  }),
  route({
    method: 'POST',
    path: '/tokens/:name',
    right: 'administer',
    id: 'change_token',
    summary: 'changes the right, the expiry or the limits of a token',
    query: editOptions,
    isStrict: true,
    answers: changedTokenJson,
    errors: { 409: cannotChange },
    answer: async ({ api, params, options, signal }) => {
      const { may, for: forMs, 'max-pins': pinsMax, 'max-bytes': bytesMax, 'max-copies': copiesMax, 'end-grace': endsGrace } = options
      return changedTokenJson.write(
        await api.changeToken(params.name ?? '', { may, forMs, pinsMax, bytesMax, copiesMax, endsGrace, signal })
      )
    }
  }),
  route({
    method: 'POST',
    path: '/tokens/:name/rotate',
    right: 'administer',
    id: 'rotate_token',
    summary: 'gives a token a new secret',
    query: rotateOptions,
    isStrict: true,
    answers: rotatedTokenJson,
    errors: { 409: cannotChange },
    answer: async ({ api, params, options, signal }) =>
      rotatedTokenJson.write(await api.rotateToken(params.name ?? '', { graceMs: options.grace, signal }))
  }),
  route({
    method: 'DELETE',
    path: '/tokens/:name',
    right: 'administer',
    id: 'remove_token',
    summary: 'revokes a token on all peers',
    answers: removedTokenJson,
    errors: { 409: 'there is no such token' },
    answer: async ({ api, params, signal }) => removedTokenJson.write(await api.removeToken(params.name ?? '', { signal }))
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

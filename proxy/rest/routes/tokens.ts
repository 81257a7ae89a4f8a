/** Routes for tokens with limited rights. */

import { z } from 'zod'
import { callerJson, newTokenJson, removedTokenJson, tokenJson } from '../../../src/json/tokens.ts'
import { list } from '../../../src/json/values.ts'
import { parseDuration } from '../../../src/text/codec.ts'
import { rights } from '../../../src/tokens.ts'
import { lazy } from '../lazy-schema.ts'
import { count, oneOf, parsed, text } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const tokenOptions = lazy(() =>
  z.object({
    name: text().meta({ description: 'name of the token: up to 64 letters, digits, `.`, `@`, `-` and `_`' }),
    may: oneOf(rights).meta({ description: 'what the token allows', absent: '`pin`' }),
    prefix: text().meta({ description: 'its owner sees and changes only pins whose names begin with it', absent: 'all pins' }),
    for: parsed(parseDuration).meta({ description: 'validity, such as `720h`', absent: 'until it is removed' }),
    'max-pins': count().meta({ description: 'most pins under the prefix' }),
    'max-bytes': count().meta({ description: 'most bytes of these pins' })
  })
)

export const tokenRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/caller',
    right: 'read',
    id: 'caller',
    summary: 'shows the caller and its rights',
    answers: callerJson,
    answer: async ({ caller }) => callerJson.write(caller)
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
      const { name = '', may, prefix, for: forMs, 'max-pins': pinsMax, 'max-bytes': bytesMax } = options
      return newTokenJson.write(await api.addToken(name, { may, prefix, forMs, pinsMax, bytesMax, signal }))
    }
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
  })
]

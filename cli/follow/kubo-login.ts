/** Separates the address of a follower's Kubo, which logs and errors repeat, from the secret for its `API.Authorizations`. */
import { unescape as unescaped } from 'node:querystring'
import type { FollowerSettings } from '../../cluster/features/followers/volunteer/follower.ts'
import { invalid } from '../../src/errors.ts'
import { authorizationOf } from '../../src/secret.ts'
import { kuboAddress } from '../../src/text/address.ts'
import { textIn, type Variables } from '../config/environment.ts'

/**
 * @param address a multiaddress, or a URL that may have `user:password@`. FLOTILLA_KUBO_AUTH takes precedence over that
 * @throws ClusterError `invalid`
 */
export function kuboLogin(address: string, variables: Variables): FollowerSettings['kubo'] {
  const { origin } = kuboAddress(address)
  const url = URL.parse(address)
  const secret = textIn(variables, 'FLOTILLA_KUBO_AUTH')
  const api = url === null ? address : origin
  if (secret !== undefined) return { api, authorization: headerOf(secret) }
  if (url === null || (url.username === '' && url.password === '')) return { api, authorization: null }
  return { api, authorization: authorizationOf(`basic:${unescaped(url.username)}:${unescaped(url.password)}`) }
}

/** Reads all forms of Kubo's `AuthSecret` (config.ConvertAuthSecret), the header itself, and `user:password`. */
function headerOf(secret: string): string {
  const [, kind = secret.includes(':') ? 'basic' : 'bearer', rest = secret] = /^(basic|bearer)[: ](.*)$/is.exec(secret) ?? []
  const isBasic = kind.toLowerCase() === 'basic'
  if (isBasic && rest.includes(':')) return authorizationOf(`basic:${rest}`)
  if (!/^[ -~]+$/.test(rest)) throw invalid('FLOTILLA_KUBO_AUTH is no secret of Kubo: expected basic:user:password or bearer:token')
  return `${isBasic ? 'Basic' : 'Bearer'} ${rest.trim()}`
}

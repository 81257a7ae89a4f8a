/** The error statuses that routes share. The reference prints them too. */
import type { RouteDescription } from '../route.ts'

export interface ErrorStatus {
  readonly meaning: string
  /** What the caller can do, in Markdown. */
  readonly advice: string
}

export const errorStatuses: Readonly<Record<number, ErrorStatus>> = {
  400: { meaning: 'an option or the path is wrong; nothing was changed', advice: 'correct what the message names' },
  401: { meaning: 'user, password or token is missing or wrong', advice: '`Authorization: Basic …` or `Bearer …`' },
  403: {
    meaning: 'a web page of this origin or host name may not call, or the token does not allow the call',
    advice: 'the message names the setting or the right'
  },
  404: { meaning: 'no such pin, or no such route', advice: '' },
  405: { meaning: 'the path has other methods, named in `Allow`', advice: '' },
  409: {
    meaning: 'not possible at present: there are too few peers, or the last copy or the majority would be lost',
    advice: 'the message says what is missing'
  },
  413: { meaning: 'the body is too long', advice: '[limits](limits.md)' },
  429: { meaning: 'the peer is busy', advice: 'repeat the call after `Retry-After` seconds' },
  431: { meaning: 'path, options and headers together are too long', advice: '[limits](limits.md)' },
  500: { meaning: 'a bug, or a broken disk of the peer', advice: 'the log of the peer has the reason under the id in the message' },
  502: { meaning: 'a Kubo or another peer failed, or cannot be reached', advice: '`flotilla health`' },
  503: {
    meaning: 'there is no leader, or this peer cannot serve: it is starting, catching up or stopping, was removed, or its disk is full',
    advice: 'call another peer; the message has the reason'
  },
  504: {
    meaning: 'it was not known in time whether the change was made',
    advice: 'repeat a pin or an unpin. For other changes, check the state first: a repeated rollback goes back one more version'
  }
}

/** A route has these only if it declares them. */
const special = [404, 405, 409]
/** What remains for a route that makes no call of the cluster. */
const withoutCluster = [400, 403, 413, 431, 503]

/** The error statuses that a route has without declaring them. */
export function generalErrorsOf({ right }: Pick<RouteDescription, 'right'>): readonly number[] {
  const all = Object.keys(errorStatuses).map(Number)
  return all.filter(status => !special.includes(status) && (right !== null || withoutCluster.includes(status)))
}

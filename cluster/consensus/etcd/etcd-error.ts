/** Errors of etcd, distinguished by their gRPC status, and the sentences for operators: the cause, and the remedy. */
import { messageOf } from '../../../src/errors.ts'
import type { EtcdSettings } from './settings.ts'

/** Codes of gRPC. @see https://grpc.io/docs/guides/status-codes/ */
export const codes = {
  canceled: 1,
  unknown: 2,
  invalid: 3,
  timeout: 4,
  notFound: 5,
  denied: 7,
  exhausted: 8,
  precondition: 9,
  outOfRange: 11,
  internal: 13,
  unavailable: 14,
  unauthenticated: 16
} as const

/** gRPC and proxies also give these codes to a call that etcd has not answered. */
const silentCodes: readonly number[] = [codes.canceled, codes.unknown, codes.timeout, codes.internal, codes.unavailable]

/** What etcd answered, or why there is no answer. */
export class EtcdError extends Error {
  override readonly name = 'EtcdError'
  readonly code: number
  /** The call was certainly not carried out: see {@link isRefusal}. Otherwise that is not known. */
  readonly isRefusal: boolean
  readonly endpoint: string

  constructor(message: string, options: { code?: number; isRefusal?: boolean; endpoint: string; cause?: unknown }) {
    const { code = codes.unavailable, isRefusal = false, endpoint, cause } = options
    super(message, { cause })
    this.code = code
    this.isRefusal = isRefusal
    this.endpoint = endpoint
  }

  /** A member of etcd was reached, and has not run out of time. That says nothing about whether the call was carried out. */
  get isAnswer(): boolean {
    return this.isRefusal || !silentCodes.includes(this.code)
  }

  /** The quota of etcd is used up: it takes deletions only. The transaction that got this error may have been carried out. */
  get isFull(): boolean {
    return this.code === codes.exhausted && /space exceeded/.test(this.message)
  }

  /** The member is cut off from the others, or they are electing a leader. */
  get hasNoLeader(): boolean {
    return this.code === codes.unavailable && /no leader/.test(this.message)
  }

  /** The member is a learner, which serves nothing. The code is `unavailable` up to etcd 3.5, and `precondition` since 3.6. */
  get isFromLearner(): boolean {
    return /not supported for learner/.test(this.message)
  }

  /** The error is specific to this member: another one may serve the call. */
  get isMemberSpecific(): boolean {
    return this.code === codes.unavailable || this.isFromLearner || /not capable/.test(this.message)
  }

  /** The requested revision is compacted, or in the future. */
  get isOutOfHistory(): boolean {
    return this.code === codes.outOfRange
  }

  /** The requested revision is in the future. */
  get isAheadOfHistory(): boolean {
    return this.isOutOfHistory && /future/.test(this.message)
  }

  /** The login has to be repeated. */
  get isTokenExpired(): boolean {
    return (this.code === codes.unauthenticated && /token/.test(this.message)) || /auth store is old/.test(this.message)
  }
}

/**
 * The errors that etcd 3.4 to 3.6 return only before they write anything of a transaction, by their place in `server/etcdserver`. They are
 * matched by their text, because codes are shared by errors of both kinds, and differ between versions.
 *
 * "database space exceeded" is not among them: `quotaApplierV3` applies the transaction, and then returns that error.
 */
const refusals: ReadonlySet<string> = new Set(
  [
    // `newUnaryInterceptor` returns these before it calls the handler.
    ...['not capable', 'rpc not supported for learner', 'no leader'],
    // `checkTxnRequest` validates the request.
    ...['key is not provided', 'too many operations in txn request', 'duplicate key given in txn request'],
    // `processInternalRaftRequestOnce` returns these before it proposes.
    ...['too many requests', 'request is too large', 'invalid auth token'],
    // A call whose login fails is not sent.
    'authentication failed, invalid user ID or password',
    // `authApplierV3` and `applierV3Corrupt` return these instead of applying.
    ...['permission denied', 'user name is empty', 'revision of auth store is old', 'corrupt cluster'],
    // The applier checks all steps before it runs the first.
    ...['requested lease not found', 'mvcc: required revision has been compacted', 'mvcc: required revision is a future revision']
  ].map(text => `etcdserver: ${text}`)
)

/** Whether an error with this message proves that nothing was written. After any other, also one of a later version, the outcome is unknown. */
export function isRefusal(message: string): boolean {
  // The gRPC server drops an oversized request before etcd sees it.
  return refusals.has(message) || message.startsWith('grpc: received message larger than max')
}

/** Messages for which etcd and TLS have no codes of their own, with what they mean. */
function reasons({ user, prefix, caFile, certFile }: EtcdSettings, endpoint: string): readonly (readonly [RegExp, string])[] {
  const server = `the certificate of etcd at ${endpoint}`
  const own = certFile === null ? 'the certificate of this peer' : `the certificate of this peer in ${certFile}`
  const names = 'consensus.etcd.user and consensus.etcd.password'
  return [
    [/authentication failed/, `etcd refuses the user "${user}" with this password: correct ${names}`],
    [/user name is empty/, `etcd wants a user and a password: set ${names}`],
    [
      /permission denied/,
      `${user === '' ? 'the user of this peer' : `the user "${user}"`} may not change the keys of this cluster in etcd: "etcdctl role grant-permission <role> readwrite --prefix=true ${prefix}" allows it`
    ],
    [/alert certificate expired|SSL alert number 45/i, `${own} has expired: replace that file, which needs no restart`],
    [
      /certificate required|bad certificate|SSL alert number (42|116)/i,
      certFile === null
        ? 'etcd wants a certificate of this peer: set consensus.etcd.cert_file and consensus.etcd.key_file'
        : `etcd does not accept ${own}: it needs one that the authority of etcd has signed`
    ],
    [/unknown ca|SSL alert number 48/i, `etcd does not know the authority that has signed ${own}`],
    [/certificate has expired/, `${server} has expired: replace it there`],
    [
      /self.signed|unable to (verify|get)|issuer/i,
      `${server} is signed by an authority that this peer does not know: ${caFile === null ? 'set consensus.etcd.ca_file' : `${caFile} has another one`}`
    ],
    [/altnames|does not match/i, `${server} is for another name: use that name in consensus.etcd.endpoints`],
    [
      /wrong version number|packet length too long|before secure TLS/i,
      `etcd at ${endpoint} does not use TLS: write http:// in consensus.etcd.endpoints`
    ],
    [/no leader/, 'etcd has no leader, because most of its members do not answer: start them'],
    [
      /for learner/,
      `the member of etcd at ${endpoint} is a learner, which serves nothing: name its voting members in consensus.etcd.endpoints`
    ],
    [/corrupt cluster/, 'etcd has found that the data of its members differ: "etcdctl alarm list" names the one to replace'],
    [/space exceeded/, 'etcd is full']
  ]
}

/** The cause and the remedy, as a sentence without a capital and a full stop. */
export function explainFailure(error: unknown, settings: EtcdSettings): string {
  return (
    knownReason(error, settings) ??
    `etcd does not answer at ${endpointOf(error, settings)} (${messageOf(error)}): start it, or correct consensus.etcd.endpoints`
  )
}

/** As {@link explainFailure}; `undefined` if only the lack of an answer is known. */
export function knownReason(error: unknown, settings: EtcdSettings): string | undefined {
  const said = error instanceof EtcdError && error.cause !== undefined ? `${error.message} ${messageOf(error.cause)}` : messageOf(error)
  return reasons(settings, endpointOf(error, settings)).find(([pattern]) => pattern.test(said))?.[1]
}

function endpointOf(error: unknown, settings: EtcdSettings): string {
  return error instanceof EtcdError ? error.endpoint : settings.endpoints.join(', ')
}

/** Waiting does not help: the settings of this peer, or the permissions in etcd, have to be changed. */
export function isMisconfiguration(error: unknown): boolean {
  return error instanceof EtcdError && /authentication failed|user name is empty|permission denied/.test(error.message)
}

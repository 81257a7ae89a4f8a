/** Identifies the caller of an HTTP request: the owner of a token, a user with a password, or anonymous if the server needs neither. */
import type { IncomingMessage } from 'node:http'
import type { Access, Caller, ClusterApi } from '../../src/api/cluster-api.ts'
import { tokenIn } from '../../src/api/customers.ts'
import { ClusterError, expiredTokenOf } from '../../src/errors.ts'
import type { Port } from '../../src/types.ts'
import type { Authentication, Unauthorized } from './auth.ts'
import { loginNeeded, type TrustedCallers } from './trusted-callers.ts'

/** How often a running transfer is checked for a revocation. */
export const revocationCheckMs = 2_000

const tokenNeeded = 'unauthorized: this port needs a token (flotilla.require_token)'

interface CallersParts {
  readonly authentication: Authentication
  /** `undefined`: tokens are not accepted. */
  readonly access: Access | undefined
  /** Whether a port without passwords refuses callers without a token, unless that is set for the cluster. */
  readonly isTokenRequired: boolean
  /** Who may call such a port without a token while none is required. */
  readonly trusted: TrustedCallers
  /** Absent for servers that change no pins. They never require a token. */
  readonly port?: Port | undefined
}

export class RequestCallers {
  readonly #parts: CallersParts
  readonly #tokenOwners = new WeakMap<IncomingMessage, Caller>()

  constructor(parts: CallersParts) {
    this.#parts = parts
  }

  /** Number of users with passwords; 0 if no password is needed. */
  get userCount(): number {
    return this.#parts.authentication.userCount
  }

  /** @returns `undefined` if the request is authenticated; a `ClusterError` if this peer cannot verify tokens at the moment */
  refusal(request: IncomingMessage): Unauthorized | ClusterError | undefined | Promise<Unauthorized | undefined> {
    const { authentication, access, port } = this.#parts
    const { authorization } = request.headers
    const token = access && tokenIn(authorization)
    if (token === undefined) {
      const message = authentication.userCount > 0 ? undefined : this.#whyTokenIsNeeded(request)
      if (message === undefined) return authentication.refusal(authorization)
      return { ...authentication.missing, message, isWrong: authorization !== undefined }
    }
    const owner = access?.holder(token, addressOf(request), port)
    if (owner === undefined || owner instanceof ClusterError) {
      // A password may look like a token.
      if (authentication.userCount > 0 && authentication.refusal(authorization) === undefined) return undefined
      if (owner !== undefined && owner.code !== 'unauthorized') return owner
      return {
        ...authentication.missing,
        message: `unauthorized: ${owner?.message ?? 'access denied'}`,
        isWrong: true,
        expiredToken: expiredTokenOf(owner)
      }
    }
    this.#tokenOwners.set(request, owner)
    return undefined
  }

  /** For a port without passwords. @returns `undefined` if this caller needs no token */
  #whyTokenIsNeeded({ socket, headers }: IncomingMessage): string | undefined {
    const { access, port, isTokenRequired, trusted } = this.#parts
    if ((port && access?.policy().isTokenRequired) ?? isTokenRequired) return tokenNeeded
    // A server that accepts no tokens changes nothing.
    if (port === undefined || access === undefined || trusted.has(socket, headers['x-forwarded-for'])) return undefined
    return `unauthorized: ${loginNeeded}`
  }

  /**
   * The caller of an authenticated request.
   * @param api the unrestricted cluster, for servers that accept no tokens
   */
  async of(request: IncomingMessage, api: ClusterApi): Promise<Caller> {
    const caller = await this.#callerOf(request, api)
    if (request.headers['content-type']?.includes('boundary=')) endIfRevoked(request, caller)
    return caller
  }

  async #callerOf(request: IncomingMessage, api: ClusterApi): Promise<Caller> {
    const { authentication, access, port } = this.#parts
    const owner = this.#tokenOwners.get(request)
    if (owner !== undefined) return owner
    const name = authentication.userCount === 0 ? undefined : await authentication.userOf(request.headers.authorization)
    const author = { name: name ?? '', address: addressOf(request), ...(port && { port }) }
    return access?.user(author) ?? { author, may: 'administer', prefix: '', api }
  }

  /** Whether an authenticated request came with a token of the cluster. */
  hasToken(request: IncomingMessage): boolean {
    return this.#tokenOwners.has(request)
  }

  /** Whether an authenticated request came with a valid bearer token. Unlike a password, a browser never adds one by itself. */
  hasBearerToken(request: IncomingMessage): boolean {
    return /^bearer /i.test(request.headers.authorization ?? '') && (this.hasToken(request) || this.userCount > 0)
  }

  /** The response to `POST /token`: a JWT for a user, or the cluster token that the caller sent. `undefined` if no password is needed. */
  async tokenFor(request: IncomingMessage): Promise<string | undefined> {
    const { authorization } = request.headers
    return this.#tokenOwners.has(request) ? tokenIn(authorization) : this.#parts.authentication.tokenFor(authorization)
  }
}

/** An upload stores blocks long before its pin is checked, so it ends as if its client had left. */
function endIfRevoked(upload: IncomingMessage, { isRevoked }: Caller): void {
  const timer = setInterval(() => {
    if (upload.complete || upload.socket.destroyed) clearInterval(timer)
    else if (isRevoked?.()) upload.socket.destroy()
  }, revocationCheckMs).unref()
}

function addressOf({ socket }: IncomingMessage): string {
  return socket.remoteAddress ?? ''
}

/**
 * Authentication by a user name with its password, or by a token, with the rules of ipfs-cluster. Users without a password cannot log in.
 *
 * A token is a JWT that names its user and is signed with that user's password. So tokens are not stored, are valid on every peer with the
 * same users, and become invalid when the password changes.
 */
import { createHash, timingSafeEqual } from 'node:crypto'
import { Recent } from '../../src/runtime/recent.ts'

/** A response with status 401. */
export interface Unauthorized {
  readonly message: string
  /** Values of the header `WWW-Authenticate`. */
  readonly challenges: readonly string[]
  /** The request has a password or token, and it is wrong. */
  readonly isWrong: boolean
  /** The name of the token, if its secret is refused only because it has ended. */
  readonly expiredToken?: string | undefined
}

const realm = 'realm="Restricted IPFS Cluster API"'
const basicChallenge = `Basic ${realm}`
const bearerChallenge = `Bearer ${realm}`
const algorithms = ['HS256', 'HS384', 'HS512']
/** Size of the cache of valid tokens. Verifying a token takes a hundred times as long as finding it there. */
const knownTokensMax = 256

export class Authentication {
  /** Passwords by user name; `null` needs no password. */
  readonly #users: ReadonlyMap<string, string> | null
  readonly #digests: readonly { readonly user: string; readonly digest: Buffer }[]
  /** Expiry of valid tokens by their digests, in milliseconds since 1970. */
  readonly #tokens = new Recent<string, number>(knownTokensMax)

  /** @param users passwords by user name; `null` needs no password */
  constructor(users: Readonly<Record<string, string>> | null) {
    const usable = Object.entries(users ?? {}).filter(([user, password]) => user !== '' && password !== '')
    this.#users = users && new Map(usable)
    this.#digests = usable.map(([user, password]) => ({ user, digest: digest(`${user}:${password}`) }))
  }

  /** @param authorization the request header @returns `undefined` if the request may pass; a promise if a token must be verified */
  refusal(authorization: string | undefined): Unauthorized | undefined | Promise<Unauthorized | undefined> {
    if (this.#users === null) return undefined
    const [, scheme = '', given = ''] = /^(basic|bearer) +(\S+)$/i.exec(authorization ?? '') ?? []
    switch (scheme.toLowerCase()) {
      case 'basic':
        return this.#userOf(given) === undefined
          ? { message: 'unauthorized: access denied', challenges: [basicChallenge], isWrong: true }
          : undefined
      case 'bearer': {
        const until = this.#tokens.get(digest(given).toString('base64'))
        return until !== undefined && until > Date.now() ? undefined : this.#refusalOfToken(given)
      }
      default:
        return this.missing
    }
  }

  /** The refusal of a request without a password or a token. */
  get missing(): Unauthorized {
    return { message: 'unauthorized: no auth provided', challenges: [bearerChallenge, basicChallenge], isWrong: false }
  }

  /** Number of users; 0 if no password is needed. */
  get userCount(): number {
    return this.#users?.size ?? 0
  }

  /** The user of an authenticated request; `undefined` if no password is needed. */
  async userOf(authorization: string | undefined): Promise<string | undefined> {
    if (this.#users === null) return undefined
    const [, scheme = '', given = ''] = /^(basic|bearer) +(\S+)$/i.exec(authorization ?? '') ?? []
    if (scheme.toLowerCase() === 'basic') return this.#userOf(given)
    const { decodeJwt } = await import('jose')
    return decodeJwt(given).iss
  }

  /** A token for the user of an authenticated request; `undefined` if no password is needed. */
  async tokenFor(authorization: string | undefined): Promise<string | undefined> {
    const user = await this.userOf(authorization)
    const password = user === undefined ? undefined : this.#users?.get(user)
    if (user === undefined || password === undefined) return undefined
    const { SignJWT } = await import('jose')
    return new SignJWT().setProtectedHeader({ alg: 'HS256', typ: 'JWT' }).setIssuer(user).sign(Buffer.from(password))
  }

  #userOf(credentials: string): string | undefined {
    const wanted = digest(Buffer.from(credentials, 'base64').toString('utf8'))
    // Compares every user in constant time, so that timing reveals neither which users exist nor how much of a password was right.
    return this.#digests.filter(one => timingSafeEqual(one.digest, wanted))[0]?.user
  }

  async #refusalOfToken(token: string): Promise<Unauthorized | undefined> {
    // Loaded for the first token: most peers never get one.
    const { decodeJwt, jwtVerify } = await import('jose')
    try {
      const password = this.#users?.get(decodeJwt(token).iss ?? '')
      if (password === undefined) throw new Error('no such user')
      const { payload } = await jwtVerify(token, Buffer.from(password), { algorithms })
      if (payload.iat !== undefined && payload.iat * 1_000 > Date.now()) throw new Error('issued in the future')
      this.#tokens.set(digest(token).toString('base64'), payload.exp === undefined ? Number.POSITIVE_INFINITY : payload.exp * 1_000)
      return undefined
    } catch {
      const challenges = [`${bearerChallenge}, error="invalid_token"`]
      return { message: 'unauthorized: invalid token', challenges, isWrong: true }
    }
  }
}

/** Digests have one length, which `timingSafeEqual` requires. */
export function digest(text: string): Buffer {
  return createHash('sha256').update(text).digest()
}

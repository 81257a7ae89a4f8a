/**
 * Authorization. Every server passes the token or the user of a request here, and gets a `ClusterApi` that is restricted to that caller's
 * rights.
 */
import { createHash } from 'node:crypto'
import type { TokenScope } from '../../../src/api/call-options.ts'
import type { Access, Caller, ClusterApi } from '../../../src/api/cluster-api.ts'
import type { PinCall, UnpinCall } from '../../../src/api/core.ts'
import type { TokenAllowance } from '../../../src/api/customers.ts'
import { allows, type Right, requireRight } from '../../../src/api/rights.ts'
import { ClusterError, expiredTokenOf, messageOf } from '../../../src/errors.ts'
import type { AgreedPolicy } from '../../../src/policy.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { Author, Port } from '../../../src/types.ts'
import { type AgreedToken, removingHash, type Tokens } from '../../state/tables/tokens.ts'
import { intercepted, invoke, withOptions } from './interception.ts'
import { customerApi, type OwnPinsParts } from './own-pins.ts'
import type { Quotas } from './quotas.ts'

export interface CallersParts extends OwnPinsParts {
  readonly tokens: () => Tokens
  readonly policy: AgreedPolicy
  /** Whether the agreed policy, or else the file, requires a login. */
  readonly isTokenRequired: () => boolean
  /** @throws ClusterError `not_ready` while this peer cannot know which tokens there are */
  readonly requireState: () => void
  /** Whether this member has a stored state, and reaches no majority. */
  readonly isCutOff: () => boolean
  readonly allowanceOf: (token: AgreedToken) => Promise<TokenAllowance>
  readonly beginUpload: Quotas['beginUpload']
  /** Called with the name of a token each time it is used. */
  readonly onUse: (token: string) => void
  /** Called each time that a secret of a token is accepted, or is refused because it has ended. */
  readonly onSecret: (token: AgreedToken, secret: { readonly isPrevious: boolean }) => void
}

export class Callers implements Access {
  readonly policy: AgreedPolicy
  readonly #parts: CallersParts
  #byHash: { readonly of: Tokens['byName']; readonly tokens: ReadonlyMap<string, AgreedToken> } = { of: new Map(), tokens: new Map() }

  constructor(parts: CallersParts) {
    this.#parts = parts
    this.policy = parts.policy
  }

  holder(text: string, address: string, port?: Port): Caller | ClusterError {
    const hash = createHash('sha256').update(text).digest('hex')
    const token = this.#valid(hash, port)
    const shown = token instanceof ClusterError ? this.#expiredBy(token) : token
    if (shown !== undefined) this.#parts.onSecret(shown, { isPrevious: shown.hash !== hash })
    if (token instanceof ClusterError) return token
    this.#parts.onUse(token.name)
    const { name, may, prefix } = token
    const { api: whole, beginUpload } = this.#parts
    const api = prefix === '' ? whole : customerApi(this.#parts, new LiveScope(token, this.#parts.tokens))
    const author = { name, address, ...(port && { port }) }
    const current = () => {
      const present = this.#valid(hash, port)
      if (present instanceof ClusterError) throw present
      return present
    }
    return {
      author,
      may,
      prefix,
      api: restricted(api, { author, may, current }),
      isRevoked: () => {
        const present = this.#valid(hash, port)
        return present instanceof ClusterError ? present.code === 'unauthorized' : !allows(present.may, may)
      },
      allowance: async () => this.#parts.allowanceOf(current()),
      ...(token.bytesMax !== null && { beginUpload: options => beginUpload(current(), options) })
    }
  }

  user(author: Author): Caller {
    const may = 'administer'
    const isAnonymous = author.name === '' && author.port !== undefined
    // A stream without a login ends once tokens are required, like that of a token which is removed.
    const current = (): Pick<AgreedToken, 'may'> => {
      if (!this.#parts.isTokenRequired()) return { may }
      throw new ClusterError({ code: 'unauthorized' }, 'this port now needs a token (flotilla.require_token)')
    }
    const api = restricted(this.#parts.api, { author, may, ...(isAnonymous && { current }) })
    return { author, may, prefix: '', api, ...(isAnonymous && { isRevoked: this.#parts.isTokenRequired }) }
  }

  #expiredBy(refusal: ClusterError): AgreedToken | undefined {
    const name = expiredTokenOf(refusal)
    return name === undefined ? undefined : this.#parts.tokens().byName.get(name)
  }

  #valid(hash: string, port: Port | undefined): AgreedToken | ClusterError {
    const { requireState, isCutOff } = this.#parts
    try {
      requireState()
    } catch (error) {
      // An operator must be able to back up the last survivor. A token that the stored state lacks may be new, so it is not called invalid.
      const stored = port === 'rest' && isCutOff() ? this.#stored(hash) : undefined
      if (stored !== undefined && !(stored instanceof ClusterError) && stored.prefix === '') return stored
      return error instanceof ClusterError ? error : new ClusterError({ code: 'not_ready' }, messageOf(error))
    }
    return this.#stored(hash)
  }

  #stored(hash: string): AgreedToken | ClusterError {
    const { tokens, nowMs, time } = this.#parts
    const { byName } = tokens()
    if (this.#byHash.of !== byName) this.#byHash = { of: byName, tokens: new Map([...byName.values()].flatMap(hashEntriesOf)) }
    const token = this.#byHash.tokens.get(hash)
    const ends = [token?.expireAt, token?.hash === hash ? null : token?.previous?.until]
    // Clients discard a token that is called invalid, but they try again after this error.
    if (ends.some(end => end != null && end <= nowMs()) && time.passedMs() === 0)
      return new ClusterError(
        { code: 'not_ready' },
        'the token has expired by the clock of this peer, which no member has confirmed yet: try again, or use another peer'
      )
    if (token === undefined || (token.hash !== hash && (token.previous?.until ?? 0) <= nowMs()))
      return new ClusterError(
        { code: 'unauthorized', ...(token && { expiredToken: token.name }) },
        'the token is not valid: it was removed or replaced, or is from another cluster'
      )
    if (token.expireAt !== null && token.expireAt <= nowMs())
      return new ClusterError(
        { code: 'unauthorized', expiredToken: token.name },
        `the token ${token.name} has expired on ${formatTime(token.expireAt)}`
      )
    return token
  }
}

function hashEntriesOf(token: AgreedToken): readonly (readonly [string, AgreedToken])[] {
  return [[token.hash, token], ...(token.previous ? [[token.previous.hash, token] as const] : [])]
}

/** The scope of a token with its limits as they are now, for calls that last, such as uploads and batches. */
class LiveScope implements TokenScope {
  readonly name: string
  readonly prefix: string
  readonly #first: AgreedToken
  readonly #tokens: () => Tokens

  constructor(token: AgreedToken, tokens: () => Tokens) {
    this.name = token.name
    this.prefix = token.prefix
    this.#first = token
    this.#tokens = tokens
  }

  /** 0 once the token is removed, so that a call under way adds nothing behind the removal of its pins. */
  get pinsMax(): number | null {
    const token = this.#present()
    return token === undefined ? 0 : token.pinsMax
  }

  get bytesMax(): number | null {
    return (this.#present() ?? this.#first).bytesMax
  }

  get copiesMax(): number | null {
    return (this.#present() ?? this.#first).copiesMax ?? null
  }

  #present(): AgreedToken | undefined {
    const token = this.#tokens().byName.get(this.name)
    return token?.createdAt === this.#first.createdAt && token.hash !== removingHash ? token : undefined
  }
}

interface Restrictions {
  readonly author: Author
  readonly may: Right
  /** The caller's right as it is now. @throws ClusterError once the caller would no longer be let in */
  readonly current?: () => Pick<AgreedToken, 'may'>
}

/** `api` with the checks that the declarations of its calls ask for. */
function restricted(api: ClusterApi, { author, may, current }: Restrictions): ClusterApi {
  return intercepted((name, declared, given) => {
    const { right, isSigned, takesRight, isEndless, hasEndlessInput } = declared
    const requireValid = () => requireRight({ author, may: current?.().may ?? may }, right)
    // A change can come long after its request was authenticated, as at the end of an upload.
    if (right === 'read' || isRollback(given[1])) requireRight({ author, may }, right)
    else requireValid()
    let args = given
    if (isSigned) args = withOptions(declared, args, options => ({ ...options, author }))
    if (takesRight)
      args = withOptions(declared, args, options => ({ ...options, may: isRollback(options) ? may : (current?.().may ?? may) }))
    // The casts follow from the types of these calls.
    if (hasEndlessInput && current) args = args.with(0, whileValid(args[0] as AsyncIterable<unknown>, requireValid))
    const answer = invoke(api, name, args)
    return isEndless ? whileValid(answer as AsyncIterable<unknown>, requireValid) : answer
  })
}

/** A server may still take back a call that has failed because its token ended. */
function isRollback(options: unknown): boolean {
  const { isRollback, rollBackTo } = (options ?? {}) as PinCall & UnpinCall
  return isRollback === true || rollBackTo !== undefined
}

async function* whileValid(items: AsyncIterable<unknown>, requireValid: () => void): AsyncGenerator<unknown, void, undefined> {
  for await (const item of items) {
    requireValid()
    yield item
  }
  // A batch holds its last changes back until its input ends.
  requireValid()
}

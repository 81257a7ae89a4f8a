/**
 * Authorization. Every server passes the token or the user of a request here, and gets a `ClusterApi` that is restricted to that caller's
 * rights.
 */
import { createHash } from 'node:crypto'
import type { TokenScope } from '../../../src/api/call-options.ts'
import type { Access, Caller, ClusterApi } from '../../../src/api/cluster-api.ts'
import type { PinCall, UnpinCall } from '../../../src/api/core.ts'
import type { TokenAllowance } from '../../../src/api/customers.ts'
import { allows, type Right } from '../../../src/api/rights.ts'
import { ClusterError, messageOf } from '../../../src/errors.ts'
import { formatTime } from '../../../src/text/time.ts'
import type { Author, Port } from '../../../src/types.ts'
import { type AgreedToken, removingHash, type Tokens } from '../../state/tokens.ts'
import { OwnPins, type OwnPinsParts } from './own-pins.ts'
import type { Quotas } from './quotas.ts'

export interface CallersParts extends OwnPinsParts {
  readonly tokens: () => Tokens
  /** @throws ClusterError `not_ready` while this peer cannot know which tokens there are */
  readonly requireState: () => void
  readonly allowanceOf: (token: AgreedToken) => Promise<TokenAllowance>
  readonly beginUpload?: Quotas['beginUpload']
  /** Called with the name of a token each time it is used. */
  readonly onUse: (token: string) => void
}

interface Rule {
  readonly right: Right
  /** Index of the options argument, to which the caller is added as `author`. */
  readonly optionsAt?: number
  /** The options also get the caller's right, as `may`, because some of them need a higher one. */
  readonly takesRight?: true
  /** The result is a stream that can last for hours, so the token is checked again for each item. */
  readonly isEndless?: true
  /** So is the first argument. */
  readonly hasEndlessInput?: true
}

/** What each call needs. A new call does not compile until it is here, and in `OwnPins`. */
const rules: Readonly<Record<keyof ClusterApi, Rule>> = {
  id: { right: 'read' },
  version: { right: 'read' },
  peers: { right: 'read' },
  overview: { right: 'read' },
  shortage: { right: 'read' },
  activity: { right: 'read' },
  allocation: { right: 'read' },
  allocations: { right: 'read' },
  findPins: { right: 'read' },
  pinPages: { right: 'read' },
  requested: { right: 'read' },
  explain: { right: 'read' },
  status: { right: 'read' },
  statuses: { right: 'read' },
  follow: { right: 'read', isEndless: true },
  events: { right: 'read', isEndless: true },
  feed: { right: 'read', isEndless: true },
  repositories: { right: 'read' },
  publications: { right: 'read' },
  outsideCopies: { right: 'read' },
  exportState: { right: 'read' },
  requests: { right: 'read' },
  trash: { right: 'read' },
  names: { right: 'read' },
  name: { right: 'read' },
  checkName: { right: 'pin', optionsAt: 1, takesRight: true },
  setName: { right: 'pin', optionsAt: 2, takesRight: true, isEndless: true },
  rollBackName: { right: 'pin', optionsAt: 1 },
  changeName: { right: 'pin', optionsAt: 1, takesRight: true },
  removeName: { right: 'pin', optionsAt: 1, takesRight: true },
  importName: { right: 'pin', optionsAt: 2, takesRight: true },
  exportName: { right: 'pin', optionsAt: 1, takesRight: true },
  // The leader pins its versions, so no quota would apply.
  trackName: { right: 'administer', optionsAt: 2 },
  restoreTrash: { right: 'pin', optionsAt: 0 },
  // Otherwise a stolen token could end the protection that the trash gives.
  emptyTrash: { right: 'administer', optionsAt: 0 },
  previewDeny: { right: 'administer', isEndless: true },
  deny: { right: 'administer', optionsAt: 1 },
  denyRules: { right: 'administer' },
  removeDenyRule: { right: 'administer', optionsAt: 1 },
  // It makes Kubo fetch blocks that no quota counts.
  resolve: { right: 'administer' },
  pin: { right: 'pin', optionsAt: 1 },
  unpin: { right: 'pin', optionsAt: 1 },
  changePins: { right: 'pin', optionsAt: 1, hasEndlessInput: true },
  recover: { right: 'pin' },
  recoverAll: { right: 'pin' },
  cancel: { right: 'pin' },
  plan: { right: 'administer' },
  balance: { right: 'read' },
  planBalance: { right: 'administer' },
  startBalance: { right: 'administer', optionsAt: 0 },
  stopBalance: { right: 'administer', optionsAt: 0 },
  removePeer: { right: 'administer', optionsAt: 1 },
  leave: { right: 'administer', optionsAt: 0 },
  invite: { right: 'administer', optionsAt: 0 },
  invitations: { right: 'administer' },
  revokeInvitation: { right: 'administer', optionsAt: 1 },
  setDuty: { right: 'administer', optionsAt: 2 },
  addToken: { right: 'administer', optionsAt: 1 },
  tokens: { right: 'administer' },
  token: { right: 'administer' },
  changeToken: { right: 'administer', optionsAt: 1 },
  rotateToken: { right: 'administer', optionsAt: 1 },
  removeCustomer: { right: 'administer', optionsAt: 1 },
  publish: { right: 'administer', optionsAt: 1 },
  unpublish: { right: 'administer', optionsAt: 1 },
  answerFollower: { right: 'administer' },
  removeToken: { right: 'administer', optionsAt: 1 },
  collectGarbage: { right: 'administer', optionsAt: 0 },
  importPins: { right: 'administer', optionsAt: 1, hasEndlessInput: true },
  saveState: { right: 'administer', optionsAt: 0, isEndless: true },
  restoreState: { right: 'administer', optionsAt: 1 },
  // Otherwise a stolen token could hide that backups have stopped.
  readBlocks: { right: 'read' },
  findBlocks: { right: 'read' },
  // No quota counts the blocks.
  writeBlocks: { right: 'administer' },
  reportBackup: { right: 'administer', optionsAt: 1 },
  expectBackups: { right: 'administer', optionsAt: 1 },
  secretStatus: { right: 'administer' },
  replaceSecret: { right: 'administer', optionsAt: 0 },
  endOldSecret: { right: 'administer', optionsAt: 0 }
}

export class Callers implements Access {
  readonly #parts: CallersParts
  #byHash: { readonly of: Tokens['byName']; readonly tokens: ReadonlyMap<string, AgreedToken> } = { of: new Map(), tokens: new Map() }

  constructor(parts: CallersParts) {
    this.#parts = parts
  }

  holder(text: string, address: string, port?: Port): Caller | ClusterError {
    const hash = createHash('sha256').update(text).digest('hex')
    const token = this.#valid(hash)
    if (token instanceof ClusterError) return token
    this.#parts.onUse(token.name)
    const { name, may, prefix } = token
    const { api: whole, beginUpload } = this.#parts
    const api = prefix === '' ? whole : new OwnPins(this.#parts, new LiveScope(token, this.#parts.tokens))
    const author = { name, address, ...(port && { port }) }
    const current = () => {
      const present = this.#valid(hash)
      if (present instanceof ClusterError) throw present
      return present
    }
    return {
      author,
      may,
      prefix,
      api: restricted(api, { author, may, current }),
      allowance: async () => this.#parts.allowanceOf(current()),
      ...(beginUpload && token.bytesMax !== null && { beginUpload: options => beginUpload(current(), options) })
    }
  }

  user(author: Author): Caller {
    const may = 'administer'
    return { author, may, prefix: '', api: restricted(this.#parts.api, { author, may }) }
  }

  #valid(hash: string): AgreedToken | ClusterError {
    const { tokens, requireState, nowMs } = this.#parts
    try {
      requireState()
    } catch (error) {
      return error instanceof ClusterError ? error : new ClusterError({ code: 'not_ready' }, messageOf(error))
    }
    const { byName } = tokens()
    if (this.#byHash.of !== byName) this.#byHash = { of: byName, tokens: new Map([...byName.values()].flatMap(hashEntriesOf)) }
    const token = this.#byHash.tokens.get(hash)
    if (token === undefined || (token.hash !== hash && (token.previous?.until ?? 0) <= nowMs()))
      return new ClusterError({ code: 'unauthorized' }, 'the token is not valid: it was removed or replaced, or is from another cluster')
    if (token.expireAt !== null && token.expireAt <= nowMs())
      return new ClusterError({ code: 'unauthorized' }, `the token ${token.name} has expired on ${formatTime(token.expireAt)}`)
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
  /** The caller's token as it is now. @throws ClusterError once the secret is no longer valid */
  readonly current?: () => AgreedToken
}

/** `api` with the rules above. */
function restricted(api: ClusterApi, { author, may, current }: Restrictions): ClusterApi {
  const requireRight = (own: Right, needed: Right) => {
    if (allows(own, needed)) return
    throw new ClusterError(
      { code: 'unauthorized', isKnown: true },
      `the token ${author.name} may ${own}, and this needs the right to ${needed}`
    )
  }
  return new Proxy(api, {
    get(target, name) {
      const call: unknown = Reflect.get(target, name, target)
      const rule = Object.hasOwn(rules, name) ? rules[name as keyof ClusterApi] : undefined
      if (rule === undefined || typeof call !== 'function') return undefined
      const { right, optionsAt, takesRight, isEndless, hasEndlessInput } = rule
      const requireValid = () => requireRight(current?.().may ?? may, right)
      return (...given: readonly unknown[]) => {
        // A change can come long after its request was authenticated, as at the end of an upload.
        if (right === 'read' || isRollback(given[1])) requireRight(may, right)
        else requireValid()
        const args = [...given]
        if (optionsAt !== undefined)
          args[optionsAt] = { ...(args[optionsAt] as object | undefined), author, ...(takesRight && { may: current?.().may ?? may }) }
        // The casts follow from the types of these calls.
        if (hasEndlessInput && current) args[0] = whileValid(args[0] as AsyncIterable<unknown>, requireValid)
        const answer: unknown = Reflect.apply(call, target, args)
        return isEndless ? whileValid(answer as AsyncIterable<unknown>, requireValid) : answer
      }
    }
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

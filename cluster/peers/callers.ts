/**
 * Authorization. Every server passes the token or the user of a request here, and gets a `ClusterApi` that is restricted to that caller's
 * rights.
 */
import { createHash } from 'node:crypto'
import type { Access, Caller, ClusterApi } from '../../src/api.ts'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { formatTime } from '../../src/text/time.ts'
import { allows, type Right } from '../../src/tokens.ts'
import type { Author, Port } from '../../src/types.ts'
import { OwnPins, type OwnPinsParts } from '../pins/own-pins.ts'
import type { AgreedToken, Tokens } from '../state/tokens.ts'

export interface CallersParts extends OwnPinsParts {
  readonly tokens: () => Tokens
  /** @throws ClusterError `not_ready` while this peer cannot know which tokens there are */
  readonly requireState: () => void
  /** Called with the name of a token each time it is used. */
  readonly onUse: (token: string) => void
}

interface Rule {
  readonly right: Right
  /** Index of the options argument, to which the caller is added as `author`. */
  readonly optionsAt?: number
  /** The result is an endless stream, so the token is checked again for each item. */
  readonly isEndless?: true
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
  restoreTrash: { right: 'pin', optionsAt: 0 },
  // Otherwise a stolen token could end the protection that the trash gives.
  emptyTrash: { right: 'administer', optionsAt: 0 },
  pin: { right: 'pin', optionsAt: 1 },
  unpin: { right: 'pin', optionsAt: 1 },
  changePins: { right: 'pin', optionsAt: 1 },
  recover: { right: 'pin' },
  recoverAll: { right: 'pin' },
  cancel: { right: 'pin' },
  plan: { right: 'administer' },
  removePeer: { right: 'administer', optionsAt: 1 },
  leave: { right: 'administer', optionsAt: 0 },
  invite: { right: 'administer', optionsAt: 0 },
  invitations: { right: 'administer' },
  revokeInvitation: { right: 'administer', optionsAt: 1 },
  setDuty: { right: 'administer', optionsAt: 2 },
  addToken: { right: 'administer', optionsAt: 1 },
  tokens: { right: 'administer' },
  publish: { right: 'administer', optionsAt: 1 },
  unpublish: { right: 'administer', optionsAt: 1 },
  answerFollower: { right: 'administer' },
  removeToken: { right: 'administer', optionsAt: 1 },
  collectGarbage: { right: 'administer', optionsAt: 0 },
  importPins: { right: 'administer', optionsAt: 1 },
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
    const whole = this.#parts.api
    const api = prefix === '' ? whole : new OwnPins(this.#parts, token)
    const author = { name, address, ...(port && { port }) }
    const requireValid = () => {
      const present = this.#valid(hash)
      if (present instanceof ClusterError) throw present
    }
    return { author, may, prefix, api: restricted(api, { author, may, requireValid }) }
  }

  user(author: Author): Caller {
    const may = 'administer'
    return { author, may, prefix: '', api: restricted(this.#parts.api, { author, may, requireValid: () => {} }) }
  }

  #valid(hash: string): AgreedToken | ClusterError {
    const { tokens, requireState, nowMs } = this.#parts
    try {
      requireState()
    } catch (error) {
      return error instanceof ClusterError ? error : new ClusterError({ code: 'not_ready' }, messageOf(error))
    }
    const { byName } = tokens()
    if (this.#byHash.of !== byName) this.#byHash = { of: byName, tokens: new Map([...byName.values()].map(token => [token.hash, token])) }
    const token = this.#byHash.tokens.get(hash)
    if (token === undefined)
      return new ClusterError({ code: 'unauthorized' }, 'the token is not valid: it was removed, or is from another cluster')
    if (token.expireAt !== null && token.expireAt <= nowMs())
      return new ClusterError({ code: 'unauthorized' }, `the token ${token.name} has expired on ${formatTime(token.expireAt)}`)
    return token
  }
}

interface Restrictions {
  readonly author: Author
  readonly may: Right
  /** @throws ClusterError once the token has expired or was removed */
  readonly requireValid: () => void
}

/** `api` with the rules above. */
function restricted(api: ClusterApi, { author, may, requireValid }: Restrictions): ClusterApi {
  return new Proxy(api, {
    get(target, name) {
      const call: unknown = Reflect.get(target, name, target)
      const rule = Object.hasOwn(rules, name) ? rules[name as keyof ClusterApi] : undefined
      if (rule === undefined || typeof call !== 'function') return undefined
      const { right, optionsAt, isEndless } = rule
      return (...given: readonly unknown[]) => {
        if (!allows(may, right)) {
          const message = `the token ${author.name} may ${may}, and this needs the right to ${right}`
          throw new ClusterError({ code: 'unauthorized', isKnown: true }, message)
        }
        const args = [...given]
        if (optionsAt !== undefined) args[optionsAt] = { ...(args[optionsAt] as object | undefined), author }
        const answer: unknown = Reflect.apply(call, target, args)
        return isEndless ? whileValid(answer as AsyncIterable<unknown>, requireValid) : answer // by the types of these calls
      }
    }
  })
}

async function* whileValid(items: AsyncIterable<unknown>, requireValid: () => void): AsyncGenerator<unknown, void, undefined> {
  for await (const item of items) {
    requireValid()
    yield item
  }
}

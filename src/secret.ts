/** A value that is hidden in logs, errors and JSON. Code that needs it calls `reveal`. */

const redacted = '[secret]'
/** The method that `console.log` of Node.js calls. */
const inspected: unique symbol = Symbol.for('nodejs.util.inspect.custom')

export class Secret<T> {
  readonly #value: T

  constructor(value: T) {
    this.#value = value
  }

  /** The value itself. It must not reach logs or messages. */
  reveal(): T {
    return this.#value
  }

  toString(): string {
    return redacted
  }

  toJSON(): string {
    return redacted
  }

  [inspected](): string {
    return redacted
  }
}

/** An entry of `API.Authorizations` of Kubo. */
export interface AccessRule {
  /** `bearer:<token>`, `basic:<user>:<password>`, or the header itself, such as `Bearer <token>`. */
  readonly secret: string
  /** Prefixes of the paths that the secret allows, such as `/api/v0/pin`. */
  readonly paths: readonly string[]
}

/** The `Authorization` header for a secret of Kubo. @param secret `bearer:<token>`, `basic:<user>:<password>`, or the header itself */
export function authorizationOf(secret: string): string {
  const [, kind, rest = ''] = /^(bearer|basic):(.*)$/s.exec(secret) ?? []
  if (kind === 'bearer') return `Bearer ${rest}`
  return kind === 'basic' ? `Basic ${Buffer.from(rest).toString('base64')}` : secret
}

/**
 * An address for a message, with `***` in place of its credentials. Errors quote mistyped addresses, and a password may contain any
 * character, so the address is not parsed: everything up to the last `@` is hidden. Call it before truncating the text.
 */
export function withoutLogin(address: string): string {
  const at = address.lastIndexOf('@')
  if (at < 0 || !address.slice(0, at).includes(':')) return address
  return `${/^[^:@]{0,40}:\/\//.exec(address)?.[0] ?? ''}***${address.slice(at)}`
}

/**
 * Polyfills `DisposableStack`, `AsyncDisposableStack` and `SuppressedError` for Node 22 and 23. `cli/bin.js` loads this file on those
 * versions only; later ones have the classes built in.
 *
 * @see https://tc39.es/proposal-explicit-resource-management/
 */

/** Adds the classes that this version of Node lacks to the global object. */
export function addMissingStacks(): void {
  for (const [name, value] of Object.entries({ DisposableStack, AsyncDisposableStack, SuppressedError })) {
    if (!(name in globalThis)) Object.defineProperty(globalThis, name, { value, writable: true, configurable: true })
  }
}

export class DisposableStack implements Disposable {
  #releases = new Releases()

  get disposed(): boolean {
    return this.#releases.isDisposed
  }

  use<T extends Disposable | null | undefined>(value: T): T {
    this.#releases.mustBeOpen()
    if (value !== null && value !== undefined) {
      const release = methodOf(value, Symbol.dispose)
      this.#releases.add(() => release.call(value))
    }
    return value
  }

  adopt<T>(value: T, onDispose: (value: T) => void): T {
    this.#releases.add(checked(onDispose), value)
    return value
  }

  defer(onDispose: () => void): void {
    this.#releases.add(checked(onDispose))
  }

  move(): DisposableStack {
    const moved = new DisposableStack()
    moved.#releases = this.#releases.moved()
    return moved
  }

  dispose(): void {
    const failures = new Failures()
    for (const release of this.#releases.take()) {
      try {
        release()
      } catch (error) {
        failures.add(error)
      }
    }
    failures.throwIfAny()
  }

  [Symbol.dispose](): void {
    this.dispose()
  }

  get [Symbol.toStringTag](): string {
    return 'DisposableStack'
  }
}

export class AsyncDisposableStack implements AsyncDisposable {
  #releases = new Releases()

  get disposed(): boolean {
    return this.#releases.isDisposed
  }

  use<T extends AsyncDisposable | Disposable | null | undefined>(value: T): T {
    this.#releases.mustBeOpen()
    if (value !== null && value !== undefined) {
      if ((value as Partial<AsyncDisposable>)[Symbol.asyncDispose] != null) {
        const release = methodOf(value, Symbol.asyncDispose)
        this.#releases.add(() => release.call(value))
      } else {
        const release = methodOf(value, Symbol.dispose)
        // The result of a synchronous release is not awaited.
        this.#releases.add(() => void release.call(value))
      }
    }
    return value
  }

  adopt<T>(value: T, onDisposeAsync: (value: T) => PromiseLike<void> | void): T {
    this.#releases.add(checked(onDisposeAsync), value)
    return value
  }

  defer(onDisposeAsync: () => PromiseLike<void> | void): void {
    this.#releases.add(checked(onDisposeAsync))
  }

  move(): AsyncDisposableStack {
    const moved = new AsyncDisposableStack()
    moved.#releases = this.#releases.moved()
    return moved
  }

  async disposeAsync(): Promise<void> {
    const failures = new Failures()
    for (const release of this.#releases.take()) {
      try {
        await release()
      } catch (error) {
        failures.add(error)
      }
    }
    failures.throwIfAny()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.disposeAsync()
  }

  get [Symbol.toStringTag](): string {
    return 'AsyncDisposableStack'
  }
}

/** An error during a disposal that was itself caused by an error. */
export class SuppressedError extends Error {
  declare error: unknown
  declare suppressed: unknown

  constructor(error: unknown, suppressed: unknown, message?: string) {
    super(message)
    Object.defineProperty(this, 'error', { value: error, writable: true, configurable: true })
    Object.defineProperty(this, 'suppressed', { value: suppressed, writable: true, configurable: true })
  }
}
Object.defineProperty(SuppressedError.prototype, 'name', { value: 'SuppressedError', writable: true, configurable: true })

type Release = () => unknown

/** Functions that are called once, in reverse order. */
class Releases {
  #list: Release[] | undefined = []

  get isDisposed(): boolean {
    return this.#list === undefined
  }

  /** @throws ReferenceError if the stack was disposed of or moved */
  mustBeOpen(): Release[] {
    if (this.#list === undefined) throw new ReferenceError('this stack is disposed of already')
    return this.#list
  }

  add<Args extends readonly unknown[]>(release: (...args: Args) => unknown, ...args: Args): void {
    this.mustBeOpen().push(() => release(...args))
  }

  take(): readonly Release[] {
    const list = this.#list ?? []
    this.#list = undefined
    return list.reverse()
  }

  moved(): Releases {
    const other = new Releases()
    other.#list = this.mustBeOpen()
    this.#list = undefined
    return other
  }
}

/** The errors of one disposal as one error: each further error contains the earlier ones. */
class Failures {
  #last: { readonly error: unknown } | undefined

  add(error: unknown): void {
    this.#last = { error: this.#last === undefined ? error : new SuppressedError(error, this.#last.error) }
  }

  throwIfAny(): void {
    if (this.#last !== undefined) throw this.#last.error
  }
}

function methodOf(value: object, name: symbol): Release {
  return checked((value as Readonly<Record<symbol, unknown>>)[name] as Release)
}

function checked<F>(release: F): F {
  if (typeof release !== 'function') throw new TypeError(`${String(release)} is not a function`)
  return release
}

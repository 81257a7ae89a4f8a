/**
 * Deadlines and the turns of the event loop are asked for without a port (`AbortSignal.timeout`, `setImmediate`). In a simulated world they belong
 * to its time, so they are taken over while it runs.
 */
import type { Agenda } from './agenda.ts'
import type { Random } from './random.ts'

export function takeOver(agenda: Agenda, random: Random): Disposable {
  const { setImmediate } = globalThis
  const deadlines = takeOverDeadlines(agenda)
  globalThis.setImmediate = ((work: () => void) => agenda.after(random.below(2), work)) as unknown as typeof setImmediate
  return {
    [Symbol.dispose]: () => {
      globalThis.setImmediate = setImmediate
      deadlines[Symbol.dispose]()
    }
  }
}

export function takeOverDeadlines(agenda: Agenda): Disposable {
  const { timeout } = AbortSignal
  AbortSignal.timeout = ms => {
    const controller = new AbortController()
    agenda.after(ms, () => controller.abort(new DOMException('the time is over', 'TimeoutError')))
    return controller.signal
  }
  return {
    [Symbol.dispose]: () => {
      AbortSignal.timeout = timeout
    }
  }
}

/** Takes over `setTimeout` and `Math.random`. */
export function takeOverTimers(agenda: Agenda, random: Random): Disposable {
  const { setTimeout, clearTimeout } = globalThis
  const chance = Math.random
  globalThis.setTimeout = ((work: (...values: unknown[]) => void, ms = 1, ...values: unknown[]) =>
    new Timer(agenda, Math.max(1, Math.round(ms)), () => work(...values))) as unknown as typeof setTimeout
  globalThis.clearTimeout = ((timer?: NodeJS.Timeout) => timer?.close()) as typeof clearTimeout
  Math.random = () => random.next() / 2 ** 32
  return {
    [Symbol.dispose]: () => {
      globalThis.setTimeout = setTimeout
      globalThis.clearTimeout = clearTimeout
      Math.random = chance
    }
  }
}

/** The part of `NodeJS.Timeout` that the product uses. */
class Timer {
  readonly #agenda: Agenda
  readonly #ms: number
  #work: (() => void) | null
  #starts = 0

  constructor(agenda: Agenda, ms: number, work: () => void) {
    this.#agenda = agenda
    this.#ms = ms
    this.#work = work
    this.refresh()
  }

  refresh(): this {
    const start = ++this.#starts
    this.#agenda.after(this.#ms, () => start === this.#starts && this.#work?.())
    return this
  }

  close(): void {
    this.#work = null
  }

  [Symbol.dispose](): void {
    this.close()
  }

  unref(): this {
    return this
  }
}

/** Sets properties of `target` until the result is disposed. */
export function replace(target: object, properties: Readonly<Record<string, unknown>>): Disposable {
  const before = Object.keys(properties).map(name => [name, Object.getOwnPropertyDescriptor(target, name)] as const)
  for (const [name, value] of Object.entries(properties)) Object.defineProperty(target, name, { value, configurable: true, writable: true })
  return {
    [Symbol.dispose]() {
      for (const [name, descriptor] of before) {
        if (descriptor) Object.defineProperty(target, name, descriptor)
        else Reflect.deleteProperty(target, name)
      }
    }
  }
}

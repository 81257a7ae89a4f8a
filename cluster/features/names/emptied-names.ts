/** Detects names whose current version has lost its pin request, which a takedown does. It reads all names only when the state is replaced. */
import { currentVersion } from '../../../src/api/names.ts'
import { hasRequests, isVersion, requestsOf } from '../../../src/pin-requests.ts'
import type { Tasks } from '../../../src/runtime/lifetime.ts'
import { namesOf } from '../../../src/text/name-lists.ts'
import type { Pin } from '../../../src/types.ts'
import { type DetectedProblem, detected } from '../../health/problem.ts'
import type { PinChange } from '../../state/draft.ts'
import type { Pinset } from '../../state/pinset.ts'
import { nameTable, versionKey } from './name-table.ts'

export interface EmptiedNamesParts {
  readonly pinset: Pick<Pinset, 'table' | 'get' | 'onChange' | 'onReplaced'>
  readonly tasks: Pick<Tasks, 'run'>
}

export class EmptiedNames {
  readonly #parts: EmptiedNamesParts
  /** The key of the missing request, by label. It counts for as long as that version is the current one. */
  readonly #missing = new Map<string, string>()

  constructor(parts: EmptiedNamesParts) {
    this.#parts = parts
  }

  start(): Disposable {
    const { pinset, tasks } = this.#parts
    const scan = () => tasks.run('names without content', signal => this.#scan(signal))
    const listeners = new DisposableStack()
    listeners.use(pinset.onReplaced(scan))
    listeners.use(pinset.onChange(changes => this.#changed(changes)))
    scan()
    return listeners
  }

  /** @param prefix of a customer, or empty for the operator, who can leave this to the owner of the name */
  problemsUnder(prefix: string): readonly DetectedProblem[] {
    for (const [label, key] of this.#missing) if (this.#currentKey(label) !== key) this.#missing.delete(label)
    const labels = [...this.#missing.keys(), ...(prefix === '' ? [] : this.#withoutCurrent())]
      .filter(label => label.startsWith(prefix))
      .sort()
    if (labels.length === 0) return []
    const which = labels.length === 1 ? `the name ${labels[0]}` : `${labels.length} names (${namesOf(labels)})`
    const what = `The current version of ${which} is no longer pinned, so it is not served`
    const advice = ['"flotilla name history NAME" shows whether it was taken down', 'Deploy again, roll back, or remove the name']
    return [
      detected('name-without-content', { urgency: prefix === '' ? 'later' : 'act', figures: { names: labels.length } }, what, ...advice)
    ]
  }

  /** The names that were restored without their current versions. The restore has told the operator, but not the customer. */
  *#withoutCurrent(): Iterable<string> {
    for (const { label, current, versions } of this.#parts.pinset.table(nameTable).all())
      if (current === null && versions.length > 0) yield label
  }

  #changed(changes: readonly PinChange[]): void {
    if (this.#parts.pinset.table(nameTable).rows.size === 0) return
    for (const { before, after } of changes) {
      for (const { name, key } of versionsIn(before)) if (this.#currentKey(name) === key) this.#missing.set(name, key)
      for (const { name, key } of versionsIn(after)) if (this.#missing.get(name) === key) this.#missing.delete(name)
    }
  }

  async #scan(signal: AbortSignal): Promise<void> {
    const { pinset } = this.#parts
    for (const { label } of [...pinset.table(nameTable).all()]) {
      // A change of the pin during the read is newer than its result, so a missing request is read twice.
      for (let reads = 0; reads < 2 && !signal.aborted; reads++) {
        const name = pinset.table(nameTable).byLabel(label)
        const version = name && currentVersion(name)
        if (version === undefined) break
        const key = versionKey(label, version.number)
        if (versionsIn(await pinset.get(version.cid)).some(request => request.key === key)) {
          if (this.#missing.get(label) === key) this.#missing.delete(label)
          break
        }
        if (reads === 1) this.#missing.set(label, key)
      }
    }
  }

  #currentKey(label: string): string | undefined {
    const current = this.#parts.pinset.table(nameTable).byLabel(label)?.current
    return current == null ? undefined : versionKey(label, current)
  }
}

function versionsIn(pin: Pin | undefined): ReturnType<typeof requestsOf> {
  return pin && hasRequests(pin) ? requestsOf(pin).filter(isVersion) : []
}

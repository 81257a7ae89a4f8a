/** Sums up the outcomes of a restore in constant memory. A restored request says nothing about its content, so that is counted apart. */
import type { RestoreOutcome, TrashedRequest } from '../../../src/api/trash.ts'
import { formatCount, plural, sanitize } from '../../../src/status/format.ts'

const goneListedMax = 200

export class RestoreTally {
  readonly counts = { present: 0, gone: 0, unknown: 0, exists: 0, expired: 0, failed: 0 }
  /** The first requests whose content is gone. */
  readonly gone: TrashedRequest[] = []
  /** Restored requests whose expiry had passed. */
  #renewed = 0
  #firstError = ''

  add({ request, result, content, error }: RestoreOutcome): void {
    this.counts[result === 'restored' ? (content ?? 'unknown') : result]++
    if (content === 'gone' && this.gone.length < goneListedMax) this.gone.push(request)
    if (result === 'restored' && request.expireAt !== null && request.expireAt <= Date.now()) this.#renewed++
    this.#firstError ||= error
  }

  get restored(): number {
    return this.counts.present + this.counts.gone + this.counts.unknown
  }

  get total(): number {
    return this.restored + this.counts.exists + this.counts.expired + this.counts.failed
  }

  /** Whether every request is back, with its content. */
  get isFlawless(): boolean {
    return this.total > 0 && this.counts.present === this.total
  }

  /** What there is to say besides the number of restored requests, the worst first. */
  sentences(): readonly string[] {
    const { present, gone, unknown, exists, expired, failed } = this.counts
    const content = (n: number) => (n === this.restored ? 'content' : `content of ${formatCount(n)}`)
    const stay = (n: number) => `${plural(n, 'request stays', 'requests stay')} in the trash`
    return [
      gone > 0 && `The ${content(gone)} is gone: no Kubo has all of it. It returns only if it is added again, or another IPFS node has it.`,
      failed > 0 && `${stay(failed)} after an error: ${sanitize(this.#firstError).replace(/\.$/, '')}.`,
      unknown > 0 && `Whether the ${content(unknown)} is still there is not known, because not every Kubo has answered.`,
      present > 0 && `The ${content(present)} is still there.`,
      exists > 0 && `${stay(exists)}, because the owner has pinned the CID again.`,
      expired > 0 && `${stay(expired)}, because the expiry has passed.`,
      this.#renewed > 0 && `${formatCount(this.#renewed)} had expired, and now ${this.#renewed === 1 ? 'has' : 'have'} no expiry.`
    ].filter(sentence => sentence !== false)
  }
}

/**
 * The steps of a takedown, as the command line and the dashboard take them: from the addresses in a report to CIDs, from CIDs to the pins
 * that contain them, and from rules to their state on the peers.
 */

import type { ContainingPin, DenyPreview, Keeper, ListedDenyRule, PeerDenyState } from '../api/takedown.ts'
import { type ClusterError, isFault } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { inParallel } from '../runtime/pool.ts'
import { isPath, multihashOf } from '../text/codec.ts'
import { parsePath } from '../text/ipfs-path.ts'
import { withPlainDots } from '../text/typed-cid.ts'
import type { Cid, IpfsPath } from '../types.ts'

/** The calls of `ClusterApi` that these steps make. */
interface Api {
  resolve(path: IpfsPath, options: Abortable): Promise<Cid>
  previewDeny(cid: Cid, options: { readonly waitMs: number | undefined } & Abortable): AsyncIterable<DenyPreview>
  denyRules(options: { readonly cid: Cid | undefined } & Abortable): AsyncIterable<ListedDenyRule>
}

/** What a rule for one CID would take down, as far as the search has come. */
export interface Finding {
  /** The first of the given addresses that leads to the CID. */
  readonly target: Cid | IpfsPath
  readonly cid: Cid
  /** The rule that exists already. */
  rule: ListedDenyRule | undefined
  /** The first of the pins that were found. */
  readonly pins: ContainingPin[]
  found: number
  /** The number of found pins by owner. */
  readonly owners: Map<string, number>
  unindexed: number
  unsearched: readonly string[]
  /** See `DenyPreview.holdMs`. */
  holdMs?: number | undefined
  /** The search has come to its end. */
  isDone: boolean
}

/** An address that cannot be denied. It does not hold up the others. */
export interface Rejected {
  readonly target: Cid | IpfsPath
  readonly error: ClusterError
}

interface SearchOptions extends Abortable {
  /** Pins that each finding keeps. */
  readonly pinsMax: number
  /** Whether to go on waiting for copies that are not indexed yet; once false, it stays so. The first search on a large cluster can take hours. */
  readonly waits: () => boolean
  readonly onProgress: () => void
}

/** Searches for a list of addresses. Its fields can be shown while {@link run} fills them. */
export class TakedownSearch {
  /** In the order of the list. Addresses of the same block have one finding. */
  findings: readonly Finding[] = []
  readonly rejected: Rejected[] = []
  /** Addresses that were resolved, then findings whose search has ended. */
  readonly progress = { resolved: 0, searched: 0 }

  /** All paths are resolved before anything is denied, because a rule removes the folders through which the next path may lead. */
  async run(api: Api, targets: readonly (Cid | IpfsPath)[], options: SearchOptions): Promise<void> {
    const { signal, onProgress } = options
    const cids = new Map<Cid | IpfsPath, readonly Cid[]>()
    await inParallel([...new Set(targets)], async target => {
      await this.#rejecting(target, async () => cids.set(target, await resolveReported(api, target, { signal })))
      this.progress.resolved++
      onProgress()
    })
    const byBlock = new Map<string, Finding>()
    for (const target of targets) {
      for (const cid of cids.get(target) ?? []) if (!byBlock.has(blockKey(cid))) byBlock.set(blockKey(cid), emptyFinding(target, cid))
    }
    const findings = [...byBlock.values()]
    for (const rule of await rulesFor(api, [...cids.values()].flat(), { signal })) {
      const finding = byBlock.get(blockKey(rule.cid))
      if (finding) finding.rule = rule
    }
    this.findings = findings
    await inParallel(findings, async finding => {
      if (!(await this.#rejecting(finding.target, () => search(api, finding, options))))
        this.findings = this.findings.filter(other => other !== finding)
      this.progress.searched++
      onProgress()
    })
  }

  /** @returns whether `work` has succeeded @throws errors that are not specific to one address */
  async #rejecting(target: Cid | IpfsPath, work: () => Promise<unknown>): Promise<boolean> {
    try {
      await work()
      return true
    } catch (error) {
      if (!isAboutAddress(error)) throw error
      this.rejected.push({ target, error })
      return false
    }
  }
}

/**
 * What an address shows. Under a name, `/guide` also stands for `guide.html`, unless it is known to be a file itself.
 * A path with `[.]` is tried as it is first, because a file name can contain brackets.
 */
export async function resolveReported(api: Pick<Api, 'resolve'>, target: Cid | IpfsPath, options: Abortable = {}): Promise<readonly Cid[]> {
  if (!isPath(target)) return [target]
  let failure: ClusterError | undefined
  const resolve = (path: string) =>
    // The namespace of the path is unchanged.
    api.resolve(path as IpfsPath, options).catch(error => {
      if (!isAboutAddress(error)) throw error
      failure ??= error
      return undefined
    })
  for (const path of new Set([target, withPlainDots(target)])) {
    failure = undefined
    const cid = await resolve(path)
    const { namespace, segments, hasTrailingSlash } = parsePath(path)
    // A raw block is a file.
    const mayBePage = namespace === 'ipns' && segments.length > 0 && !(cid && (cid.startsWith('bafk') || hasTrailingSlash))
    const cids = [cid, mayBePage ? await resolve(path.replace(/\/?$/, '.html')) : undefined].filter(cid => cid !== undefined)
    if (cids.length > 0) return cids
  }
  throw failure
}

function isAboutAddress(error: unknown): error is ClusterError {
  return isFault(error, 'invalid') || isFault(error, 'refused')
}

/** Whether no other pin can contain the CID. */
export function isComplete({ isDone, unindexed, unsearched }: Finding): boolean {
  return isDone && unindexed === 0 && unsearched.length === 0
}

/** Why more pins than those found may contain the CIDs, as clauses. Empty if the search is complete. */
export function gapsOf(findings: readonly Finding[]): readonly string[] {
  const unindexed = findings.reduce((most, finding) => Math.max(most, finding.unindexed), 0)
  const unsearched = [...new Set(findings.flatMap(finding => finding.unsearched))]
  const gaps = [
    ...(unindexed > 0 ? [`${unindexed} ${unindexed === 1 ? 'copy is' : 'copies are'} not indexed yet`] : []),
    ...(unsearched.length > 0 ? [`${unsearched.join(', ')} could not be searched`] : [])
  ]
  return gaps.length > 0 || findings.every(isComplete) ? gaps : ['the search has not ended']
}

/** The rules for those of `cids` that have one, each once. */
export async function rulesFor(api: Pick<Api, 'denyRules'>, cids: readonly Cid[], { signal }: Abortable = {}): Promise<ListedDenyRule[]> {
  const wanted = new Map(cids.map(cid => [blockKey(cid), cid]))
  const rules: ListedDenyRule[] = []
  // Each call asks all peers, so many CIDs are cheaper with one list of all rules.
  for (const cid of wanted.size > 10 ? [undefined] : wanted.values())
    for await (const rule of api.denyRules({ cid, signal })) if (wanted.has(blockKey(rule.cid))) rules.push(rule)
  return rules
}

/** Such as `kept by the manual pin bafy…`. */
export function describePeerState({ state, detail, keptBy }: PeerDenyState): string {
  const keeperText = ({ kind, name }: Keeper) => (kind === 'mfs' ? `MFS at ${name}` : `the manual pin ${name}`)
  return `${state}${keptBy.length > 0 ? ` by ${keptBy.map(keeperText).join(', ')}` : ''}${detail && `: ${detail}`}`
}

/** The same for all versions and codecs of a CID. */
export function blockKey(cid: Cid): string {
  return multihashOf(cid).join()
}

function emptyFinding(target: Cid | IpfsPath, cid: Cid): Finding {
  return { target, cid, rule: undefined, pins: [], found: 0, owners: new Map(), unindexed: 0, unsearched: [], isDone: false }
}

async function search(api: Api, finding: Finding, options: SearchOptions): Promise<void> {
  const { pinsMax, waits, onProgress, signal } = options
  const waitMs = waits() ? undefined : 0
  for await (const { pins, found, unindexed, unsearched, holdMs, done } of api.previewDeny(finding.cid, { waitMs, signal })) {
    finding.pins.push(...pins.slice(0, pinsMax - finding.pins.length))
    for (const owner of pins.flatMap(({ owners }) => owners)) finding.owners.set(owner, (finding.owners.get(owner) ?? 0) + 1)
    Object.assign(finding, { found, unindexed, unsearched, holdMs, isDone: done })
    onProgress()
    if (waitMs === undefined && found === 0 && !done && !waits()) break
  }
  // Pins are listed only after the waiting, so ask again for those that are known.
  if (waitMs === undefined && !finding.isDone && !waits()) await search(api, finding, options)
}

/**
 * The calls that the proxy of another member takes, and the request by which it gets them. Commands and options are an allowlist: any other
 * may be about one node, such as `files`, or reach into the member's machine, such as `add --nocopy`.
 */
import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import { tryParse } from '../../../src/errors.ts'
import { rootCidOf } from '../../../src/text/ipfs-path.ts'
import type { Cid } from '../../../src/types.ts'
import { readable, readsMfs, unlistedOption } from '../access/token-rights.ts'
import { readCall } from '../commands/read-call.ts'
import { table } from '../commands/table.ts'
import { headerOf, type RequestHead } from '../http/head.ts'
import { isOfApi, readQuery, requestPathOf, splitTarget } from '../http/target.ts'
import { type ImportSettings, layout, layoutOf, unshardedFolders } from './import-settings.ts'

/** The `ipfs` program calls `version` before every command. */
const reads = Object.keys(readable).filter(name => name !== 'id' && name !== 'name/resolve')
export const relayedCommands: readonly string[] = [...reads, ...Object.keys(table).filter(name => table[name]?.arguments === 'files')]

/** The status of a member whose Kubo could make other CIDs. */
export const otherLayoutStatus = 412
const relayHeader = 'x-flotilla-relay'

const relay = z.object({
  /** Of the client. */
  address: z.string(),
  /** For `add`: that of the Kubo that is down. */
  layout: layout.optional(),
  /** No member with the same rules for sharding was found. */
  acceptsOtherSharding: z.boolean().optional()
})
export type Relay = z.infer<typeof relay>

export interface RelayableCall {
  readonly command: string
  readonly isUpload: boolean
  /** The root of the first path that is read. */
  readonly cid?: Cid | undefined
}

/** @returns `undefined` if only this peer's own Kubo can answer the request */
export function relayableCall({ method, target }: RequestHead): RelayableCall | undefined {
  const path = requestPathOf(target)
  if (method !== 'POST' || path === undefined || !isOfApi(target)) return undefined
  const found = readCall(target)
  const call = found?.command.arguments === 'files' ? { command: found.call.name, isUpload: true } : readOf(path, target)
  return call && unlistedOption(call.command, target) === undefined ? call : undefined
}

function readOf(path: string, target: string): RelayableCall | undefined {
  const parts = path.split('/').slice(3)
  // The last part of the path may be the first argument.
  const inPath = rootCidOf(parts.at(-1) ?? '')
  const command = (inPath === undefined ? parts : parts.slice(0, -1)).join('/')
  if (!reads.includes(command) || readsMfs(command, target)) return undefined
  return { command, isUpload: false, cid: inPath ?? rootCidOf(readQuery(splitTarget(target).query).get('arg')?.[0] ?? '') }
}

/** The headers that mark a request to a member. */
export function relayHeaders(about: Relay): readonly string[] {
  return ['Host', 'kubo', relayHeader, JSON.stringify(about)]
}

/** @returns `undefined` if the request lacks the {@link relayHeaders}, or is not one that a member takes */
export function relayOf(head: RequestHead): Relay | undefined {
  return tryParse(() => relayableCall(head) && relay.parse(JSON.parse(headerOf(head.headers, relayHeader) ?? '')))
}

/**
 * On which condition a Kubo with the settings `own` gives a relayed `add` the right CIDs.
 * @returns `undefined` if it must not take the call
 */
export function layoutCondition(
  { layout: wanted, acceptsOtherSharding }: Relay,
  own: ImportSettings | null
): { readonly checkEntry?: (path: string, cid: string) => void } | undefined {
  if (wanted === undefined || own === null) return undefined
  const present = layoutOf(own)
  if (isDeepStrictEqual(wanted, present)) return {}
  if (!acceptsOtherSharding || wanted.fieldOrder !== present.fieldOrder) return undefined
  return { checkEntry: unshardedFolders(Math.min(wanted.thresholdBytes, present.thresholdBytes)) }
}

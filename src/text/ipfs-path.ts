/**
 * The parser of IPFS paths. It finds the same root and the same names as Kubo, in every spelling: a rule that reads a path in another way
 * would judge one CID while Kubo reads another.
 *
 * @see https://github.com/ipfs/boxo/tree/main/path
 */
import { type ClusterError, invalid } from '../errors.ts'
import type { Cid, IpfsPath } from '../types.ts'
import { parseCid, shorten, tryCid, tryKuboCid } from './codec.ts'

export type ContentPath = (
  | { readonly namespace: 'ipfs' | 'ipld'; readonly root: Cid }
  /** The root is a key or a domain, as it was written. */
  | { readonly namespace: 'ipns'; readonly root: string }
) & {
  /** The names below the root. None is empty, `.` or `..`. */
  readonly segments: readonly string[]
  readonly hasTrailingSlash: boolean
}

export interface PathOptions {
  /**
   * What a text without a namespace means. Default: `ipfs`, as for most of Kubo's commands (`PathOrCidPath`). It is `ipns` for
   * `name resolve`, and `none` for `files cp` and `files stat`, which take such a text for a path in MFS.
   */
  readonly bare?: 'ipfs' | 'ipns' | 'none'
}

const uriScheme = /^(ipfs|ipns|ipld):(?:\/\/)?/i

/** Reads `/ipfs/…`, `/ipld/…`, `/ipns/…`, their URIs, and a text without a namespace. Kubo decodes no `%`, `?` or `#` in a URI. */
export function tryPath(text: string, { bare = 'ipfs' }: PathOptions = {}): ContentPath | undefined {
  const path = absolutePath(withoutScheme(text))
  if (path !== undefined || bare === 'none') return path
  return bare === 'ipns' && text.startsWith('/') ? undefined : absolutePath(`/${bare}/${text}`)
}

/** The canonical text, which every version of Kubo accepts. */
export function pathText({ namespace, root, segments, hasTrailingSlash }: ContentPath): IpfsPath {
  return `/${[namespace, root, ...segments].join('/')}${hasTrailingSlash ? '/' : ''}` as IpfsPath // it begins with a namespace
}

/** `path`, with its root replaced by the content to which that name leads. */
export function resolvedPath(path: ContentPath, target: { readonly root: Cid; readonly path: readonly string[] }): IpfsPath {
  return pathText({ ...path, namespace: 'ipfs', root: target.root, segments: [...target.path, ...path.segments] })
}

/** The CID with which a path begins. `undefined` if it begins with a name, or is no path. */
export function rootCidOf(text: string): Cid | undefined {
  const path = tryPath(text)
  return path?.namespace === 'ipns' ? undefined : path?.root
}

/** The CID of a path that has nothing below its root. */
export function soleCidOf(text: string, options?: PathOptions): Cid | undefined {
  const path = tryPath(text, options)
  return path === undefined || path.namespace === 'ipns' || path.segments.length > 0 ? undefined : path.root
}

/** The key or domain of an IPNS path that has nothing below its root. */
export function soleNameOf(text: string): string | undefined {
  const path = tryPath(text, { bare: 'none' })
  return path?.namespace === 'ipns' && path.segments.length === 0 ? path.root : undefined
}

/** Parses a CID, or a path in any spelling of Kubo's. `/ipfs/<cid>` is returned as the CID. @throws ClusterError `invalid` */
export function parseTarget(text: string): Cid | IpfsPath {
  // A CID in base 64 may contain slashes.
  const cid = tryCid(text)
  if (cid !== undefined) return cid
  // A single word must be a regular CID: Kubo overlooks some typing errors at the end of one.
  if (!/[/:]/.test(text)) throw noTarget(text)
  return soleCidOf(text) ?? pathText(parsePath(text))
}

/** As {@link tryPath}. @throws ClusterError `invalid` */
export function parsePath(text: string): ContentPath {
  const path = tryPath(text)
  if (path !== undefined) return path
  const absolute = withoutScheme(text)
  const [namespace, root] = cleanSegments(absolute)
  // That error names the part which is wrong.
  if (absolute.startsWith('/') && (namespace === 'ipfs' || namespace === 'ipld') && root !== undefined) parseCid(root)
  throw noTarget(text)
}

function noTarget(text: string): ClusterError {
  return invalid(`"${shorten(text)}" is neither a CID nor a path: expected bafybei…, Qm…, /ipfs/<cid>/… or /ipns/<name>`)
}

function withoutScheme(text: string): string {
  return text.replace(uriScheme, (_, scheme: string) => `/${scheme.toLowerCase()}/`)
}

function absolutePath(text: string): ContentPath | undefined {
  if (!text.startsWith('/')) return undefined
  const [namespace, first, ...segments] = cleanSegments(text)
  if (first === undefined) return undefined
  const hasTrailingSlash = text.endsWith('/')
  if (namespace === 'ipns') return { namespace, root: first, segments, hasTrailingSlash }
  if (namespace !== 'ipfs' && namespace !== 'ipld') return undefined
  const root = tryKuboCid(first)
  return root && { namespace, root, segments, hasTrailingSlash }
}

/** As Go's `path.Clean`. Kubo does that before it looks at any segment, so `..` can replace the root and the namespace. */
export function cleanSegments(text: string): readonly string[] {
  const kept: string[] = []
  for (const segment of text.split('/')) {
    if (segment === '..') kept.pop()
    else if (segment !== '' && segment !== '.') kept.push(segment)
  }
  return kept
}

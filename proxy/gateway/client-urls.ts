/** Kubo is always asked for `/ipfs/<cid>/…`. This turns the URLs in its headers and listings back into those of the client. */
import { Transform } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import { encodePath, encodeSegment } from '../../src/sites/paths.ts'
import type { Answer } from './answer.ts'
import type { Site } from './sites.ts'
import { namespaceOf, type Target } from './target.ts'

/** Whether the client's URL is the one that Kubo gets. */
export function isAskedAsIs({ hostKind, root, rootText }: Target): boolean {
  return hostKind === 'path' && root.kind === 'cid' && root.cid === rootText
}

/** The last result for each cached response, which is nearly always requested under one URL. It ends with the entry of the cache. */
const rewritten = new WeakMap<readonly string[], { readonly url: string; readonly headers: readonly string[] }>()
/** Keeps a result within what the cache charges for an entry. */
const rewrittenUrlLengthMax = 256

/** @returns names and values in turn */
export function clientHeaders({ rawHeaders, source }: Pick<Answer, 'rawHeaders' | 'source'>, target: Target): readonly string[] {
  if (source !== 'cache') return rewriteHeaders(rawHeaders, target)
  // Only `Location` has the query, and redirects are not cached.
  const url = `${target.hostKind} ${contentPathOf(target)}`
  const last = rewritten.get(rawHeaders)
  if (last?.url === url) return last.headers
  const headers = rewriteHeaders(rawHeaders, target)
  if (url.length <= rewrittenUrlLengthMax) rewritten.set(rawHeaders, { url, headers })
  return headers
}

function rewriteHeaders(rawHeaders: readonly string[], target: Target): readonly string[] {
  const headers: string[] = []
  for (let at = 0; at < rawHeaders.length; at += 2) {
    const name = rawHeaders[at] ?? ''
    const value = rawHeaders[at + 1] ?? ''
    // Kubo writes a line for each item of its CORS lists. That doubles the lines of a response, and Node checks each several times.
    if (target.root.kind !== 'cid' && name === headers.at(-2) && name.startsWith('Access-Control-')) {
      headers.push(`${headers.pop()}, ${value}`)
      continue
    }
    const changed = clientValueOf(name.toLowerCase(), value, target)
    if (changed !== undefined) headers.push(name, changed)
  }
  return headers
}

/** @returns `undefined` if the client does not get this header */
function clientValueOf(name: string, value: string, target: Target): string | undefined {
  const { hostKind, root, path, query } = target
  switch (name) {
    case 'location':
      // The only redirect left to Kubo adds the slash behind a folder.
      return `${prefixOf(target)}${encodePath({ ...path, hasTrailingSlash: true })}${query}`
    case 'content-location':
      return hostKind === 'domain' ? undefined : `${prefixOf(target)}${encodePath(path)}${value.slice(value.lastIndexOf('?'))}`
    case 'x-ipfs-path':
      return ifAscii(contentPathOf(target))
    case 'ipfs-uri': {
      const origin = root.kind === 'cid' ? value.split('/', 3).join('/') : `ipns://${root.name}`
      return `${origin}${uriPathOf(path.segments)}${path.hasTrailingSlash ? '/' : ''}`
    }
    case 'last-modified':
      // After a rollback, the date of a file is older than that of the browser's copy.
      return root.kind === 'cid' ? value : undefined
    default:
      return value
  }
}

/** Whether the body is a page that Kubo has made: the listing of a folder, or the view of a DAG node. */
export function isListing(etag: string | undefined): boolean {
  return /^"D(ir|ag)Index-/.test(etag ?? '')
}

/** Gives a listing the links that Kubo writes for this kind of host. Kubo escapes the names of files, so none looks like a tag. */
export function listingFilter(target: Target, { cid, base }: Site): Transform {
  const { hostKind, host } = target
  const entries = new RegExp(`<a href="/ipfs/${cid}(?:/[^/"]+){${base.length}}(?=[/"])`, 'g')
  const rewrite = (lines: string) =>
    lines
      .replace(/^( *<title>)\/ipfs\/.*(?=<\/title>)/m, (_title, start) => `${start}${escapeHtml(contentPathOf(target))}`)
      .replace(entries, () => `<a href="${escapeHtml(prefixOf(target))}`)
      .replace(/^( *)\/ipfs\/<a href=.*/m, (_line, indent) => `${indent}${breadcrumbsOf(target)}`)
      .replace(/(<a class="ipfs-hash"[^>]* href=)"\/ipfs\/([^"?]*)([^"]*)"/g, (link, start, linked, query) => {
        if (hostKind === 'path') return link
        // A domain serves no other roots.
        if (hostKind === 'domain') return `${start}"https://cid.ipfs.tech/#${linked}" target="_blank" rel="noreferrer noopener"`
        return `${start}"//${host}/ipfs/${linked}${query}"`
      })
  const decoder = new StringDecoder()
  let unfinished = ''
  return new Transform({
    transform(chunk: Buffer, _encoding, done) {
      const text = decoder.write(chunk)
      const end = text.lastIndexOf('\n') + 1
      const lines = end === 0 ? '' : `${unfinished}${text.slice(0, end)}`
      unfinished = end === 0 ? `${unfinished}${text}` : text.slice(end)
      done(null, rewrite(lines))
    },
    flush: done => done(null, rewrite(`${unfinished}${decoder.end()}`))
  })
}

function breadcrumbsOf({ hostKind, host, root, rootText, path }: Target): string {
  const namespace = namespaceOf(root)
  const top = `${hostKind === 'path' ? '' : `//${host}`}${hostKind === 'domain' ? '' : `/${namespace}/${encodeSegment(rootText)}`}`
  const link = (url: string, text: string) => `/<a href="${escapeHtml(url)}">${escapeHtml(text)}</a>`
  const below = path.segments.map((name, at, all) =>
    link(top + encodePath({ segments: all.slice(0, at + 1), hasTrailingSlash: false }), name)
  )
  return `/${namespace}${link(hostKind === 'domain' ? `${top}/` : top, rootText)}${below.join('')}`
}

/** Not escaped. */
function contentPathOf({ root, rootText, path }: Target): string {
  return `/${[namespaceOf(root), rootText, ...path.segments].join('/')}${path.hasTrailingSlash ? '/' : ''}`
}

/** What stands before the path in the client's URLs. */
export function prefixOf({ hostKind, root, rootText }: Target): string {
  return hostKind === 'path' ? `/${namespaceOf(root)}/${encodeSegment(rootText)}` : ''
}

/** `Ipfs-Uri` escapes all but the unreserved characters. */
function uriPathOf(segments: readonly string[]): string {
  return segments.map(segment => `/${encodeSegment(segment).replace(/[$&+,:;=@]/g, encodeURIComponent)}`).join('')
}

function ifAscii(text: string): string | undefined {
  return /^[ -~]*$/.test(text) ? text : undefined
}

function escapeHtml(text: string): string {
  return text.replace(/[&<>"']/g, character => `&#${character.charCodeAt(0)};`)
}

/** Shows files at `/ipfs/<cid>/path` to browsers, and folders that have no `index.html` as lists. Flotilla's gateway makes sites of them. */
import { once } from 'node:events'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { extname } from 'node:path'
import type { CID } from 'multiformats/cid'
import { messageOf } from '../../../src/errors.ts'
import type { NodeBlocks } from './blocks.ts'
import { childOf, type Entry, entryOf, fileContentOf, resolve } from './files.ts'
import { unsupported } from './rpc-error.ts'

/** Browsers insist on these content types, or do not find them out by themselves. */
const extensionsByType = {
  'application/json': 'json map',
  'application/manifest+json': 'webmanifest',
  'application/pdf': 'pdf',
  'application/wasm': 'wasm',
  'application/xhtml+xml': 'xhtml',
  'audio/mpeg': 'mp3',
  'font/woff': 'woff',
  'font/woff2': 'woff2',
  'image/avif': 'avif',
  'image/gif': 'gif',
  'image/jpeg': 'jpg jpeg',
  'image/png': 'png',
  'image/svg+xml': 'svg',
  'image/webp': 'webp',
  'image/x-icon': 'ico',
  'text/css; charset=utf-8': 'css',
  'text/html; charset=utf-8': 'html htm',
  'text/javascript; charset=utf-8': 'js mjs',
  'text/plain; charset=utf-8': 'txt md',
  'text/vtt; charset=utf-8': 'vtt',
  'text/xml; charset=utf-8': 'xml',
  'video/mp4': 'mp4',
  'video/webm': 'webm'
}
const types = new Map<string, string>(
  Object.entries(extensionsByType).flatMap(([type, all]) => all.split(' ').map(one => [`.${one}`, type] as const))
)

export function createGateway(blocks: NodeBlocks): Server {
  return createServer((request, response) => {
    show(blocks, request, response).catch(error => {
      if (response.headersSent) response.destroy()
      // Not 404, for which a site's `_redirects` would show another page.
      else refuse(response, 500, messageOf(error))
    })
  })
}

async function show(blocks: NodeBlocks, { method, url = '', headers }: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname, searchParams } = new URL(url, 'http://localhost')
  const [namespace, root = '', ...names] = decodeURIComponent(pathname).split('/').filter(Boolean)
  if (namespace !== 'ipfs') return refuse(response, 404, 'this gateway shows /ipfs/<cid>')
  const left = new AbortController()
  response.once('close', () => left.abort(new Error('the client has left')))
  const { signal } = left
  let entry = await entryOf(blocks, await resolve(blocks, root, { signal }), { signal })
  const roots: CID[] = [entry.cid]
  for (const name of names) {
    const cid = childOf(entry, name)
    if (cid === undefined) return refuse(response, 404, `no link named "${name}" under ${entry.cid}`)
    roots.push(cid)
    entry = await entryOf(blocks, cid, { signal })
  }
  // Flotilla's gateway looks here for content that was taken down.
  response.setHeader('X-Ipfs-Roots', roots.join(',')).setHeader('Access-Control-Allow-Origin', '*')
  const format = searchParams.get('format')
  if (format === 'raw')
    return void response.setHeader('Content-Type', 'application/vnd.ipld.raw').end(await blocks.read(entry.cid, { signal }))
  if (format === 'car' || format === 'tar') return refuse(response, 501, unsupported(`?format=${format}`).message)
  let type = types.get(extname(names.at(-1) ?? '').toLowerCase())
  if (entry.isFolder) {
    // Without the slash, relative links in the page would resolve against the parent folder.
    if (!pathname.endsWith('/')) return void response.writeHead(301, { Location: `${pathname}/` }).end()
    type = types.get('.html')
    const index = childOf(entry, 'index.html')
    const page = index && (await entryOf(blocks, index, { signal }))
    if (page === undefined || page.isFolder) return void response.writeHead(200, { 'Content-Type': type }).end(listOf(entry))
    entry = page
  }
  const etag = `"${entry.cid}"`
  response.setHeader('ETag', etag).setHeader('Accept-Ranges', 'bytes')
  if (headers['if-none-match']?.includes(etag)) return void response.writeHead(304).end()
  const range = rangeOf(headers, entry.size, etag)
  const { start = 0, end = entry.size } = range ?? {}
  if (range && start >= end) return void response.writeHead(416, { 'Content-Range': `bytes */${entry.size}` }).end()
  if (range) response.setHeader('Content-Range', `bytes ${start}-${end - 1}/${entry.size}`)
  response.writeHead(range ? 206 : 200, { 'Content-Length': end - start, ...(type && { 'Content-Type': type }) })
  if (method !== 'HEAD')
    for await (const piece of fileContentOf(blocks, entry, { start, end, signal }))
      if (!response.write(piece)) await once(response, 'drain', { signal })
  response.end()
}

/** One range, as players of videos ask for it. Several are answered with the whole file. `end` is exclusive. */
function rangeOf(headers: IncomingHttpHeaders, size: number, etag: string): { readonly start: number; readonly end: number } | undefined {
  const [, first, last] = /^bytes=(\d*)-(\d*)$/.exec(headers.range ?? '') ?? []
  if ((!first && !last) || (headers['if-range'] ?? etag) !== etag) return undefined
  if (!first) return { start: Math.max(0, size - Number(last)), end: size }
  return { start: Number(first), end: last ? Math.min(size, Number(last) + 1) : size }
}

function refuse(response: ServerResponse, status: number, message: string): void {
  response.writeHead(status, { 'Content-Type': 'text/plain; charset=utf-8', 'X-Content-Type-Options': 'nosniff' }).end(`${message}\n`)
}

function listOf({ cid, links }: Entry): string {
  const escaped = (text: string) => text.replace(/[&<>"]/g, character => `&#${character.charCodeAt(0)};`)
  const rows = links.map(({ Name = '' }) => `<li><a href="./${encodeURIComponent(Name)}">${escaped(Name)}</a>`)
  return `<!doctype html><meta charset="utf-8"><title>${cid}</title><h1>${cid}</h1><ul>${rows.join('\n')}</ul>\n`
}

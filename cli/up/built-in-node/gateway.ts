/** Shows files at `/ipfs/<cid>/path` to browsers, and folders that have no `index.html` as lists. */
import { once } from 'node:events'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { extname } from 'node:path'
import { messageOf } from '../../../src/errors.ts'
import type { Blocks } from './blocks.ts'
import { contentOf, type Entry, entryOf, resolve } from './files.ts'

/** Browsers find out other types by themselves. */
const types: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.json': 'application/json',
  '.md': 'text/plain; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8'
}

export function createGateway(blocks: Blocks): Server {
  return createServer((request, response) => {
    show(blocks, request, response).catch(error => {
      if (response.headersSent) response.destroy()
      else response.writeHead(404, { 'Content-Type': 'text/plain; charset=utf-8' }).end(`${messageOf(error)}\n`)
    })
  })
}

async function show(blocks: Blocks, { method, url = '' }: IncomingMessage, response: ServerResponse): Promise<void> {
  const { pathname } = new URL(url, 'http://localhost')
  const path = decodeURIComponent(pathname)
  if (!path.startsWith('/ipfs/')) throw new Error('this gateway shows /ipfs/<cid>')
  const left = new AbortController()
  response.once('close', () => left.abort(new Error('the client has left')))
  const { signal } = left
  const open = async (at: string) => entryOf(blocks, await resolve(blocks, at, { signal }), { signal })
  let entry = await open(path)
  let type = types[extname(path).toLowerCase()]
  if (entry.isFolder) {
    // Without the slash, relative links in the page would resolve against the parent folder.
    if (!pathname.endsWith('/')) return void response.writeHead(302, { Location: `${pathname}/` }).end()
    type = types['.html']
    const hasIndex = entry.links.some(({ Name }) => Name === 'index.html')
    if (!hasIndex) return void response.writeHead(200, headersFor(path, entry, type)).end(method === 'HEAD' ? '' : listOf(entry))
    entry = await open(`${path}index.html`)
  }
  response.writeHead(200, { ...headersFor(path, entry, type), 'Content-Length': entry.size })
  if (method !== 'HEAD')
    for await (const piece of contentOf(blocks, entry, { signal })) if (!response.write(piece)) await once(response, 'drain', { signal })
  response.end()
}

/** The gateway of flotilla reads the root from here. */
function headersFor(path: string, { cid }: Entry, type: string | undefined): Readonly<Record<string, string>> {
  return { ETag: `"${cid}"`, 'X-Ipfs-Roots': path.split('/')[2] ?? '', ...(type && { 'Content-Type': type }) }
}

function listOf({ cid, links }: Entry): string {
  const escaped = (text: string) => text.replace(/[&<>"]/g, character => `&#${character.charCodeAt(0)};`)
  const rows = links.map(({ Name = '' }) => `<li><a href="./${encodeURIComponent(Name)}">${escaped(Name)}</a>`)
  return `<!doctype html><meta charset="utf-8"><title>${cid}</title><h1>${cid}</h1><ul>${rows.join('\n')}</ul>\n`
}

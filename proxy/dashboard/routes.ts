/** Serves the dashboard on the port of the REST API. Its files are public: only the data need a password. */
import type { FastifyInstance, FastifyReply } from 'fastify'
import { messageOf } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import { wantsPage } from '../http/host-names.ts'
import { addPath } from '../http/paths.ts'
import { begin, refuse, restErrors, textErrors } from '../http/reply.ts'
import type { MemberPages } from './member-pages.ts'
import { type PageFileName, PageFiles, pageTypes } from './page-files.ts'

/** The path of the page, also for ipfs-cluster's and Kubo's users. */
const home = '/webui'
/** How long a page load waits for the origins of the other members. A page that is sent without them can never fail over. */
const membersWaitMs = { known: 300, unknown: 2_000 }

/** Paths that need no password. */
export const pagePaths: readonly string[] = [home, ...Object.keys(pageTypes).map(name => `${home}/${name}`)]

/** The file that `/?file=app.js` names. The page loads its files by a query, which keeps any path prefix of a reverse proxy. */
function fileIn(url = ''): PageFileName | undefined {
  const name = /\?file=([\w.-]+)$/.exec(url)?.[1] ?? ''
  return name !== 'index.html' && Object.hasOwn(pageTypes, name) ? (name as PageFileName) : undefined // it is a key
}

/** Whether a `GET` is for a script, a style sheet or an icon of the page. They have no data, so any origin may load them without a password. */
export function isPageFile(url: string): boolean {
  const [path = ''] = url.split('?', 1)
  if (path === '/' || path === home || path === `${home}/index.html`) return fileIn(url) !== undefined
  return pagePaths.includes(path)
}

export function addDashboard(app: FastifyInstance, { log, members }: { readonly log: Log; readonly members: MemberPages }): void {
  const files = new PageFiles()
  const send = async (name: PageFileName, reply: FastifyReply, headers: Readonly<Record<string, string>> = {}) => {
    try {
      const file = await files.get(name)
      const { 'if-none-match': known, 'accept-encoding': encodings } = reply.request.raw.headers
      const shared = {
        ...headers,
        ETag: file.tag,
        'Cache-Control': 'no-cache',
        'X-Content-Type-Options': 'nosniff',
        Vary: 'Accept, Accept-Encoding'
      }
      if (known === file.tag) return void begin(reply, 304, shared).end()
      const isZipped = /\bgzip\b/.test(String(encodings ?? ''))
      const body = isZipped ? file.zipped : file.bytes
      const type = { 'Content-Type': pageTypes[name], 'Content-Length': body.length, ...(isZipped && { 'Content-Encoding': 'gzip' }) }
      begin(reply, 200, { ...shared, ...type }).end(body)
    } catch (error) {
      log.warn({ reason: messageOf(error) }, 'the dashboard cannot be shown')
      refuse(reply, textErrors, 500, `the dashboard cannot be shown: ${messageOf(error)}`)
    }
  }
  const sendPage = async (reply: FastifyReply) => {
    const file = fileIn(reply.request.raw.url)
    if (file !== undefined) return send(file, reply)
    const waitMs = membersWaitMs[members.origins.length > 1 ? 'known' : 'unknown']
    await Promise.race([members.refresh(), new Promise(resolve => setTimeout(resolve, waitMs).unref())])
    await send('index.html', reply, pageHeaders(members.origins))
  }
  // For clients of ipfs-cluster there is no such route.
  app.route({
    method: ['GET', 'HEAD'],
    url: '/',
    handler: (request, reply) =>
      wantsPage(request.raw.headers) || fileIn(request.raw.url) ? sendPage(reply) : refuse(reply, restErrors, 404, 'not found')
  })
  addPath(app, home, { GET: (_call, reply) => sendPage(reply) })
  for (const name of Object.keys(pageTypes) as PageFileName[])
    addPath(app, `${home}/${name}`, { GET: (_call, reply) => (name === 'index.html' ? sendPage(reply) : send(name, reply)) })
}

/** Only the dashboard's own code may run, no string may become markup, and only members may be called. */
function pageHeaders(origins: readonly string[]): Readonly<Record<string, string>> {
  const policy = [
    "default-src 'none'",
    "script-src 'self'",
    "style-src 'self'",
    "img-src 'self'",
    `connect-src ${["'self'", ...origins].join(' ')}`,
    "base-uri 'none'",
    "form-action 'none'",
    "frame-ancestors 'none'",
    "require-trusted-types-for 'script'",
    "trusted-types 'none'"
  ]
  return { 'Content-Security-Policy': policy.join('; '), 'Referrer-Policy': 'no-referrer', 'Cross-Origin-Opener-Policy': 'same-origin' }
}

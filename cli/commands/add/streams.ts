/** The content of stdin and of web addresses for an upload. Each fails if it can tell that it is not whole. */
import { fstatSync } from 'node:fs'
import { STATUS_CODES } from 'node:http'
import { changedMeanwhile } from '../../../src/client/site-files.ts'
import { invalid, refused } from '../../../src/errors.ts'
import { HttpClient, type HttpReply } from '../../http-client.ts'
import { noteLine } from '../../output.ts'
import { versionOf } from './local-file.ts'

const redirectsMax = 20
const redirectStatuses: ReadonlySet<number> = new Set([301, 302, 303, 307, 308])

/** A pipe without a byte is refused, because that is all that a reader sees of a program which has failed at its start. */
export async function* stdinChunks(): AsyncGenerator<Uint8Array, void, undefined> {
  if (process.stdin.isTTY) noteLine('reading a file from stdin, until Ctrl-D')
  const before = fstatSync(0)
  let isEmpty = true
  for await (const chunk of process.stdin) {
    isEmpty &&= chunk.length === 0
    yield chunk
  }
  if (before.isFile() && versionOf(fstatSync(0)) !== versionOf(before)) throw changedMeanwhile('the file on stdin')
  if (isEmpty && !before.isFile())
    throw refused('stdin is empty, so nothing was added: check the program that writes to it, or name an empty file by its path')
}

/** The bytes as the server sends them. `fetch` would unpack an archive that is labelled with a `Content-Encoding`. */
export async function* downloadChunks(source: URL): AsyncGenerator<Uint8Array, void, undefined> {
  await using http = new HttpClient()
  const { statusCode, headers, body } = await lastAnswer(http, source)
  // Other successes have a part of the content, none, or a page about it.
  if (statusCode !== 200) throw unreadable(source, `the server answers ${statusCode} ${STATUS_CODES[statusCode] ?? ''}`.trimEnd())
  let isEmpty = true
  for await (const chunk of body) {
    isEmpty &&= chunk.length === 0
    yield chunk
  }
  if (isEmpty && headers['content-length'] === undefined) throw unreadable(source, 'the server has ended its answer without a byte')
}

async function lastAnswer(http: HttpClient, source: URL): Promise<HttpReply> {
  const headers = { accept: '*/*', 'accept-encoding': 'identity', 'user-agent': 'flotilla' }
  let url = source
  for (let redirects = 0; redirects <= redirectsMax; redirects++) {
    const answer = await http.request({ method: 'GET', origin: url.origin, path: url.pathname + url.search, headers })
    if (answer.statusCode !== 200) await answer.body.dump()
    const { location } = answer.headers
    if (!redirectStatuses.has(answer.statusCode) || typeof location !== 'string') return answer
    // Headers arrive as Latin-1, but servers send paths in UTF-8.
    const next = URL.parse(Buffer.from(location, 'latin1').toString(), url.href)
    if (next === null || !/^https?:$/.test(next.protocol)) throw unreadable(source, 'it redirects to something that is no web address')
    url = next
  }
  throw unreadable(source, `it redirects more than ${redirectsMax} times`)
}

function unreadable(source: URL, reason: string): Error {
  return invalid(`"${source}" cannot be read: ${reason}`)
}

/** Sends the calls of the script, with the headers of each kind of client in their real order. */
import { readFile } from 'node:fs/promises'
import { type IncomingMessage, request } from 'node:http'
import { join } from 'node:path'
import type { CallStep, Route } from './steps.ts'

export interface Answer {
  readonly status: number
  /** The headers and trailers that programs read, and whether the connection broke. */
  readonly notes: readonly string[]
  readonly body: string
  /** Whether any part of the answer reports a failure. */
  readonly hasFailed: boolean
}

const userAgent = ['User-Agent', 'ordinary-client/1.0']
const routeHeaders: Readonly<Record<Route, readonly string[]>> = {
  directly: [...userAgent, 'Connection', 'keep-alive'],
  // This is what `http.request` of Node.js sends with `agent: false`.
  'without keep-alive': ['Connection', 'close'],
  'through nginx': ['Connection', 'close', ...userAgent],
  'through a load balancer': [...userAgent, 'X-Forwarded-For', '127.0.0.7', 'X-Forwarded-Proto', 'https', 'Connection', 'keep-alive']
}
const comparedHeaders = ['content-type', 'x-chunked-output', 'x-stream-output', 'x-flotilla-missing', 'www-authenticate']
const boundary = 'boundary-of-the-script'

/** @param options.folder has the files of the step */
export async function send(step: CallStep, { port, folder }: { readonly port: number; readonly folder: string }): Promise<Answer> {
  const body = step.files ? await formOf(step.files, folder) : Buffer.from(step.body ?? '')
  const headers = [
    ...['Host', `127.0.0.1:${port}`, ...routeHeaders[step.route ?? 'directly'], 'Content-Length', String(body.length)],
    ...(step.files ? ['Content-Type', `multipart/form-data; boundary=${boundary}`] : []),
    ...Object.entries(step.headers ?? {}).flat()
  ]
  const path = step.port === 'proxy' ? `/api/v0/${step.line}` : step.line
  const call = request({ host: '127.0.0.1', port, method: step.method, path, headers, agent: false })
  try {
    return await answerOf(await new Promise((resolve, reject) => call.on('response', resolve).on('error', reject).end(body)))
  } finally {
    call.destroy()
  }
}

async function answerOf(response: IncomingMessage): Promise<Answer> {
  let body = ''
  response.setEncoding('utf8').on('data', chunk => (body += chunk))
  // A broken connection shows in `complete`.
  await new Promise(resolve => response.on('error', () => {}).on('close', resolve))
  const { statusCode: status = 0, headers, trailers, complete } = response
  const streamError = trailers['x-stream-error'] ?? headers['x-stream-error']
  const notes = [
    ...comparedHeaders.flatMap(name => (name in headers ? [`header ${name}: ${headers[name]}`] : [])),
    ...(streamError ? [`${trailers['x-stream-error'] ? 'trailer' : 'header'} x-stream-error: ${streamError}`] : []),
    ...(complete ? [] : ['the connection breaks'])
  ]
  return { status, notes, body, hasFailed: status >= 400 || !complete || Boolean(streamError) || /"PinErrorMsg":"[^"]/.test(body) }
}

async function formOf(files: readonly string[], folder: string): Promise<Buffer> {
  const parts = await Array.fromAsync(files, async file => {
    const disposition = `Content-Disposition: form-data; name="file"; filename="${encodeURIComponent(file)}"`
    const head = `--${boundary}\r\n${disposition}\r\nContent-Type: application/octet-stream\r\n\r\n`
    return [Buffer.from(head), await readFile(join(folder, file)), Buffer.from('\r\n')]
  })
  return Buffer.concat([...parts.flat(), Buffer.from(`--${boundary}--\r\n`)])
}

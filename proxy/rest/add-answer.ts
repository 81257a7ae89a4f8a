/**
 * The response of `POST /add`. A client may delete its original after a success, so a failure is an error status or a broken response,
 * unless the client is known to read trailers.
 */
import type { IncomingMessage } from 'node:http'
import type { FastifyReply } from 'fastify'
import { trailerLineHeader } from '../../src/api/json/fault.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { pinProgressJson } from '../../src/api/json/pins.ts'
import { asksForList, begin, breakOff, heartbeat, sendJson, sendLineTexts } from '../http/reply.ts'
import { afterBody, bodyOf, heartbeatMsOf } from '../http/reverse-proxy.ts'
import type { AddOptions } from './add-options.ts'
import type { Added } from './upload.ts'

type Item = Json | typeof heartbeat

interface AnswerSettings extends Pick<AddOptions, 'isStream' | 'showsCopies'> {
  readonly pinTimeoutMs: number
}

/** Of a line, besides its name. */
const lineBytes = 128

export async function sendAdded(reply: FastifyReply, lines: AsyncIterable<Added>, settings: AnswerSettings): Promise<void> {
  const request = reply.request.raw
  const body = bodyOf(request)
  const heartbeatMs = heartbeatMsOf(body.proxy, settings.pinTimeoutMs)
  reply.raw.setHeader('Cache-Control', 'no-cache')
  if (!settings.isStream || asksForList(reply)) return sendList(reply, itemsOf(lines, { heartbeatMs, showsCopies: false }))
  reply.raw.setHeader('X-Chunked-Output', '1')
  const held = afterBody(lines, { ...body, isProgress: ({ cid }) => cid === null, bytesOf: ({ name }) => name.length + lineBytes })
  const items = itemsOf(held, { heartbeatMs, showsCopies: settings.showsCopies })
  const breaksOff = !(trailerLineHeader in request.headers) && !(body.proxy === undefined && readsTrailers(request))
  return sendLineTexts(reply, items, item => (item === heartbeat ? item : JSON.stringify(item)), { breaksOff })
}

/** The clients of ipfs-cluster are written in Go, and read the trailer without saying so. */
function readsTrailers({ headers }: IncomingMessage): boolean {
  return /\btrailers\b/i.test(String(headers.te)) || /^Go-http-client\//.test(headers['user-agent'] ?? '')
}

/** For a client that has not asked for the progress of the copies, it becomes heartbeats, as rare as possible: the first fixes the status. */
async function* itemsOf(
  lines: AsyncIterable<Added>,
  { heartbeatMs, showsCopies }: { readonly heartbeatMs: number; readonly showsCopies: boolean }
): AsyncGenerator<Item, void, undefined> {
  let dueMs: number | undefined
  for await (const line of lines) {
    if (line.copies === undefined || showsCopies) {
      yield addedToJson(line)
      continue
    }
    dueMs ??= performance.now() + heartbeatMs
    if (performance.now() < dueMs) continue
    dueMs = performance.now() + heartbeatMs
    yield heartbeat
  }
}

/** The list is sent at the end, so a failure before the first heartbeat gets its own status. */
async function sendList(reply: FastifyReply, items: AsyncIterable<Item>): Promise<void> {
  const response = reply.raw
  const all: Json[] = []
  try {
    for await (const item of items) {
      if (item !== heartbeat) all.push(item)
      else if (response.headersSent) response.write(item)
      else begin(reply, 200, { 'Content-Type': 'application/json', 'X-Accel-Buffering': 'no' }).write(item)
    }
  } catch (error) {
    if (!response.headersSent) throw error
    return breakOff(reply, error)
  }
  if (response.headersSent) response.end(`${JSON.stringify(all)}\n`)
  else sendJson(reply, 200, all)
}

function addedToJson({ name, cid, bytes, size, allocations, copies }: Added): Json {
  const counts = { ...(bytes && { bytes }), ...(size && { size }) }
  return { name, cid, ...counts, ...(allocations && { allocations }), ...(copies && { copies: pinProgressJson.write(copies) }) }
}

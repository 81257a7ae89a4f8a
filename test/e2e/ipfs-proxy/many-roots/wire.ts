/** Sends the calls of the comparison, and reads answers and pins in a form that is the same for Kubo and the proxy. */
import assert from 'node:assert/strict'
import { connect } from 'node:net'
import { exchange, multipart, multipartType, type Part, request } from '../../../support/http-bytes.ts'
import type { Command } from './options.ts'

export interface Call {
  readonly command: Command
  /** Pairs of the query. */
  readonly options: readonly string[]
  readonly args?: readonly string[]
  readonly parts?: readonly Part[]
}

export interface Answer {
  readonly lines: readonly string[]
  readonly error: string | undefined
}

/** The mode and the name of each pin, by its CID. */
export type Pins = ReadonlyMap<string, { readonly Type: string; readonly Name: string }>

/** A call whose client has not left yet. */
export interface OpenCall {
  /** The bytes of the response so far. */
  received(): string
  leave(): void
}

export function pathOf({ command, options, args = [] }: Call): string {
  return `${command}?${[...options, ...args.map(arg => `arg=${arg}`)].join('&')}`
}

export function bytesOf(call: Call): Buffer {
  return request(`POST /api/v0/${pathOf(call)}`, call.parts && { headers: [multipartType], body: multipart(...call.parts) })
}

export async function send(port: number, call: Call): Promise<Answer> {
  const { answers } = await exchange(port, { steps: [bytesOf(call)], isLeft: true }, 120_000)
  const { statusLine, body, trailers, isComplete } = answers[0] ?? assert.fail(`${pathOf(call)} got no answer`)
  const trailer = trailers.find(([name]) => name === 'X-Stream-Error')?.[1]
  const hasFailed = !statusLine.includes(' 200 ') || trailer !== undefined || !isComplete
  const isJson = !call.options.some(pair => /^enc(oding)?=(text|xml)/.test(pair))
  // Only in JSON can an error be told from the values before it.
  if (hasFailed && !isJson) return { lines: [], error: 'some error' }
  const all = String(body).split(/\n|(?<=<\/(?:CarImportOutput|AddPinOutput)>)/)
  const values = all.filter(line => line !== '' && !line.includes('"Type":"error"') && !isProgress(call, line))
  // Kubo reports the late error of an upload in a trailer, and the proxy as the last value.
  const error = hasFailed ? (trailer ?? JSON.parse(all.findLast(line => line !== '') ?? '').Message) : undefined
  // Kubo names the nodes of a failed `dag/put`, which it never stores. It keeps the roots of archives in a map.
  if (hasFailed && call.command === 'dag/put') return { lines: [], error }
  // With `silent` Kubo still names folders, which the proxy cannot tell from files.
  if (call.command === 'add' && call.options.includes('silent=true')) return { lines: [], error }
  return { lines: call.command === 'dag/import' ? values.toSorted() : values, error }
}

/** How many such lines there are depends on time. */
function isProgress({ command }: Call, line: string): boolean {
  if (command === 'pin/add') return !/Pins|^pinned /.test(line)
  return command === 'add' && line.startsWith('{') && !line.includes('"Hash"')
}

/** @param bytes a request, or its beginning */
export function begin(port: number, bytes: Buffer): OpenCall {
  let received = ''
  const socket = connect(port, '127.0.0.1')
  socket.on('data', piece => (received += piece)).on('error', () => {})
  socket.write(bytes)
  return { received: () => received, leave: () => void socket.destroy() }
}

export async function pinsAt(port: number): Promise<Pins> {
  const list = async (type: string) => {
    const answer = await fetch(`http://127.0.0.1:${port}/api/v0/pin/ls?type=${type}&names=true`, { method: 'POST' })
    assert.equal(answer.status, 200)
    return Object.entries(((await answer.json()) as { Keys?: object }).Keys ?? {})
  }
  return new Map([...(await list('recursive')), ...(await list('direct'))].toSorted(([one], [other]) => (one < other ? -1 : 1)))
}

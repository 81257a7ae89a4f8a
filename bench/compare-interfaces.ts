/** How `compare.ts` makes each call through each interface. An interface lacks the calls that one of the systems does not offer there. */
import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { type Dispatcher, request } from 'undici'
import { type Cid, type FlotillaClient, parseCid } from '../src/index.ts'
import type { InputFile, Upload } from './compare-inputs.ts'
import { ipfs, type Member } from './links-member.ts'

/** One member, as its users reach it. */
export interface Target {
  readonly system: string
  readonly member: Member
  /** The path of `flotilla` or `ipfs-cluster-ctl`. */
  readonly program: string
  readonly client: FlotillaClient
  readonly dispatcher: Dispatcher
}

/** A call that is not about one CID ignores it. */
export type Call = (target: Target, cid: Cid) => Promise<unknown>
export type CallName = 'pin' | 'unpin' | 'lookUp' | 'status' | 'recover' | 'id' | 'peers' | 'graph' | 'list' | 'statuses' | 'collect'

export interface Interface extends Partial<Record<CallName, Call>> {
  readonly name: string
  /** Each call starts a process. */
  readonly isCommand?: true
  /** @returns the root */
  readonly add?: (target: Target, upload: Upload) => Promise<Cid>
}

interface Body {
  readonly type: string
  readonly bytes: Buffer
}

const callMaxMs = 180_000
const boundary = 'the-boundary-of-the-benchmark'

export const proxy = {
  name: 'proxy',
  add: async (target, { files }) => parseCid(lastLineOf(await rpc(target, 'add', formOf(files))).Hash),
  pin: (target, cid) => rpc(target, `pin/add?arg=${cid}`),
  unpin: (target, cid) => rpc(target, `pin/rm?arg=${cid}`),
  lookUp: (target, cid) => rpc(target, `pin/ls?arg=${cid}`),
  list: target => rpc(target, 'pin/ls?type=recursive'),
  collect: target => rpc(target, 'repo/gc')
} as const satisfies Interface

export const rest = {
  name: 'REST',
  add: async (target, { files }) => parseCid(lastLineOf(await send(target, 'POST', '9094/add', formOf(files))).cid),
  pin: (target, cid) => send(target, 'POST', `9094/pins/${cid}`),
  unpin: (target, cid) => send(target, 'DELETE', `9094/pins/${cid}`),
  lookUp: (target, cid) => send(target, 'GET', `9094/allocations/${cid}`),
  status: (target, cid) => send(target, 'GET', `9094/pins/${cid}`),
  recover: (target, cid) => send(target, 'POST', `9094/pins/${cid}/recover`),
  id: target => send(target, 'GET', '9094/id'),
  peers: target => send(target, 'GET', '9094/peers'),
  graph: target => send(target, 'GET', '9094/health/graph'),
  list: target => send(target, 'GET', '9094/allocations'),
  statuses: target => send(target, 'GET', '9094/pins'),
  collect: target => send(target, 'POST', '9094/ipfs/gc')
} as const satisfies Interface

/** In both systems, a pin that was made at another port has its CID as its request id. */
const service: Interface = {
  name: 'pinning service',
  pin: (target, cid) => send(target, 'POST', '9097/pins', { type: 'application/json', bytes: Buffer.from(JSON.stringify({ cid })) }),
  unpin: (target, cid) => send(target, 'DELETE', `9097/pins/${cid}`),
  lookUp: (target, cid) => send(target, 'GET', `9097/pins?cid=${cid}`),
  status: (target, cid) => send(target, 'GET', `9097/pins/${cid}`)
}

const client: Interface = {
  name: 'client',
  add: async ({ client }, { files }) => {
    const added = await client.upload(files.map(({ name, bytes }) => ({ path: name, content: new Blob([bytes]) })))
    return parseCid(added.at(-1)?.cid ?? '')
  },
  pin: ({ client }, cid) => client.pin(cid),
  unpin: ({ client }, cid) => client.unpin(cid),
  lookUp: ({ client }, cid) => client.allocation(cid),
  status: ({ client }, cid) => client.status(cid),
  id: ({ client }) => client.id(),
  peers: ({ client }) => Array.fromAsync(client.peers()),
  list: ({ client }) => Array.fromAsync(client.allocations()),
  statuses: ({ client }) => Array.fromAsync(client.statuses())
}

const command: Interface = {
  name: 'command',
  isCommand: true,
  add: async (target, { path }) => parseCid(await runCommand(target, 'add', '-r', '-Q', path)),
  pin: (target, cid) => runPinCommand(target, 'add', cid),
  unpin: (target, cid) => runPinCommand(target, 'rm', cid),
  lookUp: (target, cid) => runCommand(target, 'pin', 'ls', cid),
  status: (target, cid) => runCommand(target, 'status', cid),
  id: target => runCommand(target, 'id'),
  peers: target => runCommand(target, 'peers', 'ls'),
  graph: target => runCommand(target, 'health', 'graph'),
  list: target => runCommand(target, 'pin', 'ls'),
  statuses: target => runCommand(target, 'status', '--filter', 'pinned'),
  collect: target => runCommand(target, 'ipfs', 'gc', ...(target.system === 'ipfs-cluster' ? [] : ['--yes']))
}

/** Kubo's own command, pointed at the proxy. */
const ipfsCommand: Interface = {
  name: 'ipfs',
  isCommand: true,
  add: async (target, { path }) => parseCid(await run(ipfs, apiOptionOf(target), 'add', '-r', '-Q', path)),
  list: target => run(ipfs, apiOptionOf(target), 'pin', 'ls', '--type=recursive')
}

export const interfaces: readonly Interface[] = [proxy, rest, service, client, command, ipfsCommand]

export function runCommand({ program, member }: Target, ...words: readonly string[]): Promise<string> {
  return run(program, '--host', `/ip4/${member.host.controlAddress}/tcp/9094`, ...words)
}

/** Without `--no-status`, ipfs-cluster-ctl sleeps for a second before it ends. */
export function runPinCommand(target: Target, verb: 'add' | 'rm', ...words: readonly string[]): Promise<string> {
  return runCommand(target, 'pin', verb, ...(target.system === 'ipfs-cluster' ? ['--no-status'] : []), ...words)
}

/** Runs `ipfs cat`, and fails unless it prints the file at `path`. */
export function catAndCompare(target: Target, cid: Cid, path: string): Promise<string> {
  return run('sh', '-c', '"$0" "$1" cat "$2" | cmp - "$3"', ipfs, apiOptionOf(target), cid, path)
}

export function rpc(target: Target, path: string, body?: Body): Promise<Buffer> {
  return send(target, 'POST', `${rpcPortOf(target)}/api/v0/${path}`, body)
}

/** @throws Error if the status or a trailer reports a failure */
export async function send({ member, dispatcher }: Target, method: string, portAndPath: string, body?: Body): Promise<Buffer> {
  const answer = await request(`http://${member.host.controlAddress}:${portAndPath}`, {
    method,
    dispatcher,
    headersTimeout: callMaxMs,
    bodyTimeout: callMaxMs,
    ...(body && { body: body.bytes, headers: { 'content-type': body.type } })
  })
  const bytes = Buffer.from(await answer.body.arrayBuffer())
  const failure = answer.statusCode >= 300 ? `${answer.statusCode} ${bytes}` : answer.trailers['x-stream-error']
  if (failure) throw new Error(`${method} ${portAndPath}: ${failure}`)
  return bytes
}

export function formOf(files: readonly InputFile[]): Body {
  const parts = files.flatMap(({ name, bytes }) => [
    Buffer.from(`--${boundary}\r\nContent-Disposition: form-data; name="file"; filename="${encodeURIComponent(name)}"\r\n`),
    Buffer.from('Content-Type: application/octet-stream\r\n\r\n'),
    bytes,
    Buffer.from('\r\n')
  ])
  return { type: `multipart/form-data; boundary=${boundary}`, bytes: Buffer.concat([...parts, Buffer.from(`--${boundary}--\r\n`)]) }
}

export function linesOf(answer: Buffer): readonly string[] {
  return String(answer).trim().split('\n')
}

function lastLineOf(answer: Buffer): { readonly Hash: string; readonly cid: string } {
  return JSON.parse(linesOf(answer).at(-1) ?? '')
}

function rpcPortOf({ system }: Target): number {
  return system === 'kubo' ? 5001 : 9095
}

function apiOptionOf(target: Target): string {
  return `--api=/ip4/${target.member.host.controlAddress}/tcp/${rpcPortOf(target)}`
}

/** The program runs outside the member's network namespace, because entering it would add several milliseconds to each call. */
async function run(program: string, ...words: readonly string[]): Promise<string> {
  return (await promisify(execFile)(program, words, { maxBuffer: 1 << 28, timeout: callMaxMs, killSignal: 'SIGKILL' })).stdout.trim()
}

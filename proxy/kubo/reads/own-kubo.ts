/** Asks the Kubo behind the proxy for a read whose response the proxy writes itself. */
import type { Socket } from 'node:net'
import type { ReadPermit } from '../../../src/api/read-permits.ts'
import { MemberResponse, memberConnection } from '../failover/member-response.ts'

interface OwnCall {
  /** The client's request head, as Kubo would get it. */
  readonly passedHead: string
  readonly target: string
  /** It is disposed of when `signal` aborts. */
  readonly permit: ReadPermit | undefined
  /** Ends the call. It must abort also after a complete answer. */
  readonly signal: AbortSignal
}

/** Of the client's headers only the secret is sent: the others may ask for a response that is not framed, or name an origin. */
export function askOwnKubo(kubo: { readonly host: string | null; connect(): Socket }, call: OwnCall): MemberResponse | undefined {
  const { passedHead, target, permit, signal } = call
  if (signal.aborted) return void permit?.[Symbol.dispose]()
  signal.addEventListener('abort', () => permit?.[Symbol.dispose]())
  const socket = kubo.connect().on('error', () => {})
  permit?.signal.addEventListener('abort', () => socket.destroy())
  const authorization = /\nauthorization:[^\r\n]*/i.exec(passedHead)?.[0].slice(1)
  const fields = [`Host: ${kubo.host ?? 'kubo'}`, ...(authorization === undefined ? [] : [authorization]), 'Content-Length: 0']
  socket.write(`POST ${target} HTTP/1.1\r\n${fields.join('\r\n')}\r\n\r\n`, 'latin1')
  return new MemberResponse(memberConnection(socket), { onContinue: () => {}, signal })
}

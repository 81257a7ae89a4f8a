/** An upload that stays open until the test ends it. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { request } from 'node:http'
import { text } from 'node:stream/consumers'
import { setTimeout as sleep } from 'node:timers/promises'
import type { Cid } from '../../src/types.ts'
import type { Daemon } from './daemons.ts'
import { until } from './until.ts'

/** Just above the size at which a peer decides on a pipeline. */
const largeBytes = 2.1 * (1 << 20)

/** Sends the content, but not the end of its form. @param options.peer serves `url`, and logs at the level `debug` */
export async function beginUpload(url: string, content: Buffer, { peer, token }: { peer: Daemon; token?: string | undefined }) {
  const headers = { 'content-type': 'multipart/form-data; boundary=edge-of-part', ...(token && { authorization: `Bearer ${token}` }) }
  const call = request(url, { method: 'POST', headers, agent: false })
  const answer = once(call, 'response')
    .then(([response]) => text(response))
    .catch(String)
  call.write('--edge-of-part\r\nContent-Disposition: form-data; name="file"; filename="file"\r\n\r\n')
  const logLength = peer.process.output.length
  call.write(content.subarray(0, largeBytes))
  // On loopback the upload could be over before the peer has read the settings of its Kubo.
  if (content.length < largeBytes || /pin=|only-hash/.test(url)) await sleep(1_000)
  else await until('the peer has decided', () => peer.process.output.includes('large upload arrives', logLength))
  call.write(content.subarray(largeBytes))
  const end = async (more: Buffer = Buffer.alloc(0)) => {
    call.end(Buffer.concat([more, Buffer.from('\r\n--edge-of-part--\r\n')]))
    return (/"((?:Qm|baf)\w+)"/.exec(await answer)?.[1] ?? assert.fail(await answer)) as Cid
  }
  return { end, abort: () => call.destroy() }
}

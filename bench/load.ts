/** Clients that pin distinct CIDs on all peers, as a process of its own. On SIGTERM it prints one line of JSON, and ends. */
import { parseArgs } from 'node:util'
import { CID } from 'multiformats/cid'
import { create } from 'multiformats/hashes/digest'
import { Caller } from './caller.ts'

const { values } = parseArgs({
  options: {
    url: { type: 'string' },
    clients: { type: 'string' },
    tag: { type: 'string' }
  }
})
/** As long as an ordinary client waits. */
const patienceMs = 10_000
const url = new URL(values.url ?? '')
const clients = Number(values.clients)
// The content is in the CID, so that Kubo pins at once.
const cid = (index: number) => CID.create(1, 0x55, create(0, new TextEncoder().encode(`load-${values.tag}-${index}`))).toString()
const started = performance.now()
let isRunning = true
process.once('SIGTERM', () => (isRunning = false))
const latencies: number[] = []
let next = 0
let failed = 0
let firstFailure = ''

const requestOf = (index: number) =>
  `POST /pins/${cid(index)}?replication-min=-1&replication-max=-1 HTTP/1.1\r\nHost: ${url.host}\r\nContent-Length: 0\r\n\r\n`

/** Pins until the load ends, on a new connection after a failure. @throws Error when nobody listens */
async function client(): Promise<void> {
  while (isRunning) {
    using caller = await Caller.open(Number(url.port))
    try {
      while (isRunning) {
        const began = performance.now()
        await caller.call(requestOf(next++), { patienceMs })
        latencies.push(performance.now() - began)
      }
    } catch (error) {
      failed++
      firstFailure ||= String(error)
    }
  }
}

await Promise.all(Array.from({ length: clients }, client))
const seconds = (performance.now() - started) / 1_000
latencies.sort((a, b) => a - b)
const at = (share: number) => Number((latencies[Math.min(latencies.length - 1, Math.floor(latencies.length * share))] ?? 0).toFixed(1))
console.log(
  JSON.stringify({
    clients,
    pinned: latencies.length,
    failed,
    firstFailure,
    perSecond: Math.round(latencies.length / seconds),
    p50: at(0.5),
    p99: at(0.99),
    longest: at(1)
  })
)

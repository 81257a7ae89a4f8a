/**
 * Downloads from a gateway on loopback, as cheaply as Node can: the bytes are counted, not parsed. Prints `running` once every client has a
 * response, and at the end a line of JSON.
 *
 * npm run bench -- gateway-load PORT PATH CLIENTS SECONDS
 */
import { connect } from 'node:net'

const [port, path, clients, seconds] = process.argv.slice(2)
const buffer = Buffer.allocUnsafeSlow(256 << 10)
const bytesOfClients = Array.from({ length: Number(clients) }, () => 0)
let waiting = Number(clients)

for (const client of bytesOfClients.keys()) download(client)

function download(client: number): void {
  let missingBytes = 0
  let hasBegun = false
  const request = () => socket.write(`GET ${path} HTTP/1.1\r\nHost: 127.0.0.1\r\n\r\n`)
  const callback = (length: number) => {
    const bodyBytes = missingBytes === 0 ? length - readHead(length) : length
    bytesOfClients[client] = (bytesOfClients[client] ?? 0) + bodyBytes
    missingBytes -= bodyBytes
    if (missingBytes === 0) request()
    if (!hasBegun && --waiting === 0) measure()
    hasBegun = true
    return true
  }
  const readHead = (length: number) => {
    const end = buffer.subarray(0, length).indexOf('\r\n\r\n')
    const head = buffer.toString('latin1', 0, Math.max(end, 0))
    missingBytes = Number(/^HTTP\/1.1 200 .*content-length: (\d+)/is.exec(head)?.[1])
    if (!(missingBytes > 0)) throw new Error(`no file: ${buffer.toString('latin1', 0, Math.min(length, 500))}`)
    return end + 4
  }
  const socket = connect({ host: '127.0.0.1', port: Number(port), onread: { buffer, callback } }, request)
  socket.once('end', () => socket.destroy(new Error('the gateway has closed a connection')))
}

function measure(): void {
  console.log('running')
  bytesOfClients.fill(0)
  const startMs = performance.now()
  setTimeout(() => {
    const mebibytes = bytesOfClients.map(bytes => bytes / 2 ** 20)
    console.log(JSON.stringify({ mebibytes, seconds: (performance.now() - startMs) / 1_000 }))
    process.exit(0)
  }, Number(seconds) * 1_000)
}

/**
 * `node distance.ts MS LISTEN:TARGET…` forwards ports on loopback, so that a round trip takes MS longer. It is a process of its own, so that
 * the work of a benchmark adds no delay. On SIGUSR2 it prints the bytes that it has forwarded.
 */
import { connect, createServer, type Socket } from 'node:net'

const [roundTripMs = '0', ...pairs] = process.argv.slice(2)
/** Bytes under way in each direction, like the window of a TCP connection. */
const windowBytes = 8 << 20
let forwardedBytes = 0

function forward(from: Socket, to: Socket): void {
  const later = (work: () => void) => setTimeout(work, Number(roundTripMs) / 2)
  let bytes = 0
  from.on('data', chunk => {
    bytes += chunk.length
    forwardedBytes += chunk.length
    if (bytes >= windowBytes) from.pause()
    later(() =>
      to.write(chunk, () => {
        bytes -= chunk.length
        if (bytes < windowBytes) from.resume()
      })
    )
  })
  from.on('end', () => later(() => to.end()))
  from.on('error', () => later(() => to.destroy()))
}

for (const pair of pairs) {
  const [listen = 0, port = 0] = pair.split(':').map(Number)
  const options = { noDelay: true, allowHalfOpen: true }
  createServer(options, client => {
    const server = connect({ ...options, port, host: '127.0.0.1' })
    forward(server, client)
    // The handshake of TCP takes a round trip too.
    client.on('error', () => server.destroy())
    setTimeout(() => forward(client, server), Number(roundTripMs))
  }).listen(listen, '127.0.0.1')
}
let reports = 0
process.on('SIGUSR2', () => console.log(`report ${++reports}: ${forwardedBytes}`))
console.log('forwarding')

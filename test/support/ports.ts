/**
 * Ports for programs that a test starts, kills and starts again. They come in blocks of ten. This process listens on a marker port for
 * each of its blocks until its test file ends, so no other test file takes a block while a program is down.
 */
import { createServer, type Server } from 'node:net'

const blockSize = 10
/** Linux may use ports from 32768 on for outgoing connections at any time. */
const [firstPort, blocks] = [20_000, 1_160]
/** The markers lie behind the blocks, because `flotilla up` with etcd uses all ten ports of a block. */
const firstMarker = firstPort + blockSize * blocks

/** The factor keeps test files with neighbouring process ids from trying the same blocks first. */
let nextBlock = (process.pid * 97) % blocks
const markers: Server[] = []

/** @returns the first port of as many blocks in a row as there are peers */
export async function freeBase(peers: number): Promise<number> {
  for (let tries = 0; tries < blocks; tries++) {
    if (nextBlock + peers > blocks) nextBlock = 0
    const base = firstPort + blockSize * nextBlock
    nextBlock += peers
    const claims = await Promise.all(Array.from({ length: peers }, (_, number) => claim(base + blockSize * number)))
    if (claims.every(server => server !== undefined)) {
      markers.push(...claims)
      return base
    }
    for (const server of claims) server?.close()
  }
  throw new Error(`there are no ${peers} free blocks of ports from ${firstPort} on`)
}

export async function freePorts(): Promise<[number, number, number]> {
  const base = await freeBase(1)
  return [base, base + 1, base + 2]
}

export function releasePorts(): void {
  for (const marker of markers.splice(0)) marker.close()
}

/** @returns the server that marks the block as taken, or `undefined` if one of its ports is in use */
async function claim(base: number): Promise<Server | undefined> {
  const marker = await listen(firstMarker + (base - firstPort) / blockSize)
  if (marker === undefined) return undefined
  const trials = await Promise.all(Array.from({ length: blockSize }, (_, offset) => listen(base + offset)))
  await Promise.all(trials.map(server => server && new Promise(resolve => server.close(resolve))))
  if (trials.every(server => server !== undefined)) return marker.unref()
  marker.close()
  return undefined
}

function listen(port: number): Promise<Server | undefined> {
  return new Promise(resolve => {
    const server = createServer(socket => socket.destroy())
    server.once('error', () => resolve(undefined))
    server.listen(port, '127.0.0.1', () => resolve(server))
  })
}

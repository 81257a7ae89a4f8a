/** Processor time of the two ways in which members can send each other bytes. Both ends are in this process. */
import { once } from 'node:events'
import { type Duplex, Readable } from 'node:stream'
import { introduce, openNetwork } from '../test/support/network.ts'
import { until } from '../test/support/until.ts'

/** @returns milliseconds a MiB, of sender and receiver together */
export async function carrierCosts(mebibytes: number): Promise<Record<'carrier' | 'libp2p', number>> {
  await using receiver = await openNetwork()
  await using sender = await openNetwork()
  const piece = Buffer.alloc(128 << 10, 'content')
  const send = (stream: Duplex) => void Readable.from(Array.from({ length: 8 * mebibytes }, () => piece)).pipe(stream)
  sender.carrier.serve('bench', send)
  await sender.serveSockets('/bench', send)
  introduce(receiver, sender)
  await until('they are linked', () => receiver.isConnected(sender.self))
  const costOf = async (open: () => Promise<Duplex>) => {
    let costMs = 0
    // The first run is for the compiler.
    for (let run = 0; run < 2; run++) {
      const before = process.cpuUsage()
      const stream = await open()
      await once(stream.resume(), 'end')
      stream.destroy()
      const { user, system } = process.cpuUsage(before)
      costMs = (user + system) / 1_000
    }
    return costMs / mebibytes
  }
  return {
    carrier: await costOf(() => receiver.carrier.open(sender.self, 'bench')),
    libp2p: await costOf(() => receiver.openSocket(sender.self, '/bench'))
  }
}

/**
 * Fewer window updates for js-libp2p's yamux. It answers every data frame with one, while Go's yamux waits until half of the window is
 * used. On streams of small messages that is a second packet for each, encrypted and sent: a tenth of the time of a peer under load. Here
 * updates wait as in Go.
 *
 * It patches internals of @libp2p/yamux 8. If a later version differs, streams work unpatched.
 *
 * @see https://github.com/hashicorp/yamux/blob/master/spec.md
 */
import type { Stream } from '@libp2p/interface'

/** The parts of a yamux stream that are used here. */
interface YamuxStream {
  sendWindowUpdate: () => void
  readonly state: number
  readonly recvWindow: number
  /** Bytes that the other side may still send. */
  readonly recvWindowCapacity: number
}

/** State of an open stream. Before it, an update also carries the flags that open the stream. */
const established = 3

/** Patches `stream`. Call it once for each. */
export function updateWindowByHalves(stream: Stream): void {
  const inner = stream as unknown as Partial<YamuxStream>
  if (typeof inner.sendWindowUpdate !== 'function' || typeof inner.recvWindow !== 'number' || typeof inner.recvWindowCapacity !== 'number')
    return
  const yamux = inner as YamuxStream
  const send = yamux.sendWindowUpdate.bind(yamux)
  yamux.sendWindowUpdate = () => {
    if (yamux.state === established && yamux.recvWindowCapacity > yamux.recvWindow / 2) return
    send()
  }
}

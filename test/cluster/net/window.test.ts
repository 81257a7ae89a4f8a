import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Stream } from '@libp2p/interface'
import { updateWindowByHalves } from '../../../cluster/net/window.ts'
import { openHostPair } from '../../support/host-pair.ts'
import { until } from '../../support/until.ts'

/** Sends `count` pieces of `bytes`, and returns how many window updates they caused. */
async function updatesFor(count: number, bytes: number, treat: (stream: Stream) => void): Promise<number> {
  let received = 0
  let updates = 0
  await using hosts = await openHostPair(stream => {
    const inner = stream as unknown as { sendFrame: (frame: { type: number }) => void }
    const sendFrame = inner.sendFrame.bind(stream)
    inner.sendFrame = frame => {
      if (frame.type === 1) updates++
      sendFrame(frame)
    }
    treat(stream)
    stream.addEventListener('message', ({ data }) => (received += data.byteLength))
  })
  for (let piece = 1; piece <= count; piece++) {
    await hosts.send(new Uint8Array(bytes))
    await until('the piece has come', () => received === piece * bytes)
  }
  return updates
}

test('small messages are not answered by a window update each', async () => {
  const treated = await updatesFor(100, 500, updateWindowByHalves)
  const plain = await updatesFor(100, 500, () => {})
  assert.ok(treated <= 3, `${treated} updates`)
  // Where this fails, the library waits by itself: then window.ts can go.
  assert.ok(plain >= 90, `${plain} updates without it`)
})

test('a stream of many times the window flows on', async () => {
  const treated = await updatesFor(100, 128 << 10, updateWindowByHalves)
  assert.ok(treated >= 10, `${treated} updates`)
})

/** The blocks that Kubo waits for, and how to hand it one of them. */
import { z } from 'zod'
import type { Block } from '../../src/blocks/types.ts'
import { refused } from '../../src/errors.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import type { BlockGate, GateOptions } from './block-gate.ts'
import { putPathOf } from './blocks.ts'
import type { Transport } from './transport.ts'

const wantlist = z.object({ Keys: z.array(z.object({ '/': z.string() })).nullish() })
const stat = z.object({ DataReceived: z.number() })
const statMs = 1_000
const putMs = 60_000
const answerBytesMax = 1 << 20

export class Bitswap {
  readonly #transport: Pick<Transport, 'bytes' | 'json'>
  readonly #gate: BlockGate

  constructor(transport: Pick<Transport, 'bytes' | 'json'>, gate: BlockGate) {
    this.#gate = gate
    this.#transport = transport
  }

  /** The CIDs that any command or reader waits for. They are not parsed, because most are the same as in the last call. */
  async wantlist({ signal }: Abortable): Promise<readonly string[]> {
    const { Keys } = await this.#transport.json('bitswap/wantlist', wantlist, { signal })
    return (Keys ?? []).map(key => key['/'])
  }

  /** The bytes that Kubo has received from any node since it started. `undefined` if it does not say. */
  async receivedBytes(): Promise<number | undefined> {
    return (await this.#transport.json('bitswap/stat', stat, { ms: statMs }).catch(() => undefined))?.DataReceived
  }

  /**
   * Stores a block, and wakes the commands that wait for it. Those wait for exactly this version and codec, and `dag/import`, which works
   * offline, would not wake them (boxo, `NotifyNewBlocks`).
   * @throws ClusterError `refused` unless the gate admits it
   */
  async supply({ cid, bytes }: Block, { purpose, signal }: GateOptions): Promise<void> {
    using admitted = await this.#gate.admit([{ cid, bytes }], { purpose, signal })
    if (admitted.blocks.length === 0) throw refused('it was taken down')
    using limit = new AbortScope([signal], { ms: putMs })
    await this.#transport.bytes(putPathOf(cid), { file: [bytes], bytesMax: answerBytesMax, signal: limit.signal })
  }
}

/** A pin as Kubo knows it. */
import type { Cid, PinMode } from '../../src/types.ts'

export interface KuboPin {
  readonly cid: Cid
  readonly mode: PinMode
}

export interface NamedPin extends KuboPin {
  readonly name: string
  /** Kubo does not announce the root to the network at once. With `Import.FastProvideDAG` it still announces the blocks, as its operator has asked. */
  readonly isQuiet?: boolean
}

/** Kubo refuses longer names. */
const nameBytesMax = 255

/** The name that a pin gets in Kubo: it is only a label, so a long one is cut, without splitting a character. */
export function nameInKubo(name: string): string {
  return name.slice(0, new TextEncoder().encodeInto(name, Buffer.allocUnsafe(nameBytesMax)).read)
}

/** Reads which functions Kubo is running. Its API has no other way to tell a command that works in silence from one that is blocked. */
import { promisify } from 'node:util'
import { gunzip, inflateRaw } from 'node:zlib'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import type { Transport } from './transport.ts'

/** This profile lists equal stacks once, so it is small however many goroutines there are. */
const path = 'diag/profile?collectors=goroutines-pprof&profile-time=0s'
const bytesMax = 16 << 20
/** The local file header of a ZIP archive, which the name, the extra field and the deflated data follow. */
const zipHeader = { bytes: 30, nameLengthAt: 26, extraLengthAt: 28 } as const

/**
 * Kubo's goroutine profile, for searching. It is a protobuf, and contains the full name of each function that is on a stack as plain text.
 *
 * @throws ClusterError if Kubo does not give it; Error if the archive is malformed
 */
export async function readGoroutines(transport: Pick<Transport, 'bytes'>, { signal }: Abortable): Promise<string> {
  const archive = Buffer.from(await transport.bytes(path, { bytesMax, signal }))
  const start = zipHeader.bytes + archive.readUInt16LE(zipHeader.nameLengthAt) + archive.readUInt16LE(zipHeader.extraLengthAt)
  const limit = { maxOutputLength: bytesMax }
  const file = await promisify(inflateRaw)(archive.subarray(start), limit)
  return (await promisify(gunzip)(file, limit)).toString('latin1')
}

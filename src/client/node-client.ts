/** The typed client in Node.js. */

import type { AddedFile } from '../api/json/add.ts'
import type { Name } from '../api/names.ts'
import { type ClientSettings, HttpCalls } from './calls.ts'
import { ClientCalls, type FileToAdd, type UploadOptions } from './client-calls.ts'
import { NodeTransport } from './node-transport.ts'

export class FlotillaClient extends ClientCalls {
  /** @throws ClusterError `invalid` if an address is invalid */
  constructor(settings: ClientSettings) {
    const calls = openCalls(settings)
    super(calls, (...upload) => uploadChanges(calls, ...upload))
  }
}

export function openCalls(settings: ClientSettings): HttpCalls {
  return new HttpCalls(settings, target => new NodeTransport(target))
}

/** In the progress, unchanged bytes count as sent, so that it ends at the total. */
async function uploadChanges(
  calls: HttpCalls,
  name: Name | null,
  files: readonly FileToAdd[],
  { onProgress, ...options }: UploadOptions
): Promise<AddedFile | undefined> {
  const { baseOf, siteFileOf, uploadDelta } = await import('./redeploy.ts')
  const base = await baseOf(calls, name, options)
  if (base === undefined) return undefined
  const totalBytes = files.reduce((sum, { content }) => sum + content.size, 0)
  const site = files.map(({ path, content }) => siteFileOf(path, content))
  return uploadDelta(calls, base, site, { ...options, onProgress: ({ readBytes }) => onProgress?.({ sentBytes: readBytes, totalBytes }) })
}

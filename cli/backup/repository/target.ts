/** Where a backup lies: files that are written whole, once, and are then only read or deleted. */
import { ClusterError } from '../../../src/errors.ts'
import type { Abortable } from '../../../src/runtime/lifetime.ts'

/** Names are relative, with `/` between folders. A listing must show every write that has ended. All methods throw {@link TargetError}. */
export interface Target extends AsyncDisposable {
  /** For messages, and the key of the local index. It holds no secret. */
  readonly location: string
  /** A deletion may not make room for the next write: servers count the use of a quota with a delay. */
  readonly freesSpaceLate?: boolean | undefined
  /** The file is durable when this returns, and is never visible in part. A name is written again only with the same bytes. */
  put(name: string, bytes: Uint8Array, options?: Abortable): Promise<void>
  /** @returns fewer bytes than the range has if the file ends before it; `undefined` if there is no such file */
  get(name: string, options?: Abortable & { readonly range?: ByteRange }): Promise<Buffer | undefined>
  /** All files below a folder, in any order. @param folder ends with `/`, or is empty */
  list(folder: string, options?: Abortable): AsyncIterable<ListedFile>
  /** A missing file is no error. */
  delete(name: string, options?: Abortable): Promise<void>
  /** Whether a deletion has only hidden its file, as in a bucket with versioning. */
  hasKeptDeleted?(): boolean
}

/** From the first byte to the one after the last. */
export type ByteRange = readonly [from: number, to: number]

export interface ListedFile {
  /** Without the listed folder. */
  readonly name: string
  readonly bytes: number
  /** By the clock of the target, which may differ from that of this machine. */
  readonly modifiedMs: number
  /** It is in a storage class from which it must be restored before it can be read. */
  readonly isArchived?: boolean
}

/** `denied`: the target is read-only or append-only for this user. `unreadable`: the disk cannot read these bytes. */
export type TargetFault = 'full' | 'denied' | 'unreadable' | 'failed'

export class TargetError extends ClusterError {
  readonly kind: TargetFault

  constructor(kind: TargetFault, message: string, cause?: unknown) {
    super({ code: 'storage_failed' }, message, cause === undefined ? {} : { cause })
    this.kind = kind
  }
}

/** For `catch`: ignores errors of these kinds, and rethrows all others. */
export function ignoring(...kinds: readonly TargetFault[]): (error: unknown) => undefined {
  return error => {
    if (!(error instanceof TargetError && kinds.includes(error.kind))) throw error
  }
}

/** The variables that name an S3 server, the strongest first. */
export const endpointVariables = ['AWS_ENDPOINT_URL_S3', 'AWS_ENDPOINT_URL', 'AWS_ENDPOINT'] as const

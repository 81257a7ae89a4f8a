/** The query options of `POST /add`, and the lines of its response. */

import type { Cid, PeerId, PinOptions, PinProgress } from '../../types.ts'
import type { Staging } from '../call-options.ts'
import type { ReturnLevel } from '../copy-levels.ts'
import { component } from '../descriptions.ts'
import { computed, field, object, omitEmpty, omitNull, optional } from './fields.ts'
import { queryOf, writePinOptions } from './options.ts'
import { pinProgressJson } from './pins.ts'
import { cid, count, nullable, peerId, text, textList } from './values.ts'

export interface AddOptions extends Omit<PinOptions, 'mode' | 'pinUpdate'> {
  /** Wraps all files in one folder, and pins only that folder. */
  readonly isWrapped?: boolean | undefined
  /** Default: 0. */
  readonly cidVersion?: 0 | 1 | undefined
  /** Kubo's `Import` settings decide the CIDs, as for `ipfs add`. That includes the default of `cidVersion`. */
  readonly usesImportSettings?: boolean | undefined
  /** Without `name`, each pin is named after its file or folder. */
  readonly isNamedAfterFiles?: boolean | undefined
  /** With `keep`, content that the caller has pinned already keeps its name, copies and expiry. Default: `replace`. */
  readonly existing?: 'replace' | 'keep' | undefined
  /** When the upload succeeds. By default that is when it survives the loss of any one machine; `committed` waits for no copy. */
  readonly wait?: ReturnLevel | undefined
  /** Twice a second while the peer waits for copies, adds an item with their progress. */
  readonly showsCopies?: boolean | undefined
  /** Pins by a temporary request, for the next version of a name. */
  readonly staging?: Staging | undefined
}

/** A file or a folder of an upload. */
export interface AddedFile {
  /** Path in the upload; empty for the wrapping folder. */
  readonly name: string
  /** `null` while the file is being uploaded. */
  readonly cid: Cid | null
  /** Cumulative size in bytes. */
  readonly size: number | null
  /** For a pinned item: its holders; empty means every peer. */
  readonly allocations: readonly PeerId[]
  /** Only with `showsCopies`, in an item without a CID. */
  readonly copies?: PinProgress | undefined
}

export const addedFileJson = object<AddedFile, 'bytes'>({
  name: field('name', text),
  cid: field('cid', nullable(cid)),
  // Only the progress lines of `proxy/rest/add.ts` have it.
  bytes: computed(optional('bytes', count), () => undefined),
  size: omitNull('size', count),
  allocations: omitEmpty('allocations', textList(peerId)),
  copies: optional('copies', pinProgressJson)
})
component(addedFileJson, 'Added', 'A file or a folder of an upload.', {
  name: 'path in the upload; empty for the wrapping folder',
  cid: '`null` while the file arrives',
  bytes: 'bytes that have arrived',
  size: 'cumulative size in bytes',
  allocations: 'the holders of a pin; missing if every peer is one',
  copies: 'with `copy-progress`: the progress of the copies of this root'
})

export function writeAddOptions(options: AddOptions): URLSearchParams {
  const { isWrapped, cidVersion, usesImportSettings, isNamedAfterFiles, existing, wait, showsCopies, staging, ...pin } = options
  const own = queryOf({
    'stream-channels': true,
    'wrap-with-directory': isWrapped,
    'cid-version': cidVersion,
    'import-settings': usesImportSettings,
    'file-names': isNamedAfterFiles,
    existing,
    wait,
    'copy-progress': showsCopies
  })
  const staged = queryOf({ staging: staging?.id, 'staging-name': staging?.label, 'staging-keep': staging?.keep })
  return new URLSearchParams([...writePinOptions(pin), ...own, ...staged])
}

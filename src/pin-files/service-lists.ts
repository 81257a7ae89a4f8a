/** Recognises the lists that hosting services give their users: those of the pinning service API, Pinata, Storacha and web3.storage. */
import type { Json } from '../api/json/fields.ts'

export interface ServicePage {
  readonly items: readonly unknown[]
  /** The number of items on all pages, or 0 if the service does not say. */
  readonly total: number
  readonly hasNext: boolean
}

/** An item in a service's own format. */
export interface ServiceUpload {
  readonly cid: unknown
  readonly name: unknown
  /** Pinata also lists what the user has removed, and uploads that have no CID yet. */
  readonly isUnpinned: boolean
  readonly unusedFields: readonly string[]
}

/** These fields tell a service's item from a hand-written pin, whose unknown fields are refused as misspelt options. */
const uploadFields = ['ipfs_pin_hash', 'mime_type', 'number_of_files', 'keyvalues', 'dagSize', 'deals']
const usedFields = ['cid', 'ipfs_pin_hash', 'root', 'name', 'metadata', 'date_unpinned']

export function servicePageOf(document: Json): ServicePage | undefined {
  const { results, rows, files, count, cursor, next_page_token: token } = fieldsOf(document.data ?? document)
  const items = results ?? rows ?? files
  return Array.isArray(items) ? { items, total: Number(count) || 0, hasNext: items.length > 0 && Boolean(cursor ?? token) } : undefined
}

export function serviceUploadOf(item: Json): ServiceUpload | undefined {
  // An export of a later version may have any field, and must keep its options.
  if (item.max_depth !== undefined) return undefined
  const isOfStoracha = item.cid === undefined && item.root !== undefined
  if (!isOfStoracha && !uploadFields.some(field => field in item)) return undefined
  const cid = item.cid ?? item.ipfs_pin_hash ?? item.root
  const { name, ...metadata } = fieldsOf(item.metadata)
  return {
    // Storacha writes a link of dag-json.
    cid: fieldsOf(cid)['/'] ?? cid,
    name: item.name ?? name ?? '',
    isUnpinned: Boolean(item.date_unpinned) || cid === 'pending',
    unusedFields: [
      ...Object.keys(item).filter(field => !usedFields.includes(field)),
      ...Object.keys(metadata).map(key => `metadata.${key}`)
    ]
  }
}

function fieldsOf(value: unknown): Json {
  return typeof value === 'object' && value !== null ? (value as Json) : {}
}

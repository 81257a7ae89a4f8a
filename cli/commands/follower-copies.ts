/** The copies that followers of published pinsets hold, for `status` and `health`. They never count towards a pin's minimum. */

import type { Publication } from '../../src/api/followers.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { counted } from '../../src/text/counted.ts'
import type { Cid } from '../../src/types.ts'
import { ago } from '../output.ts'
import { aloneOf, followersOf } from './publish.ts'

/** One line for each published pinset. Empty if the peer's version has no publishing. */
export async function outsideCopies(client: FlotillaClient): Promise<readonly string[]> {
  // A failure here must not hide the rest of the cluster's status.
  const publications = await client.publications().catch(() => [])
  return publications.map(lineOf)
}

function lineOf(publication: Publication): string {
  const { name, pins, error, copies } = publication
  const held = `Each of ${counted(pins, 'pin')} has at least ${copies.least} ${copies.least === 1 ? 'copy' : 'copies'} there`
  const known = copies.proven === 0 ? '' : `. ${copies.alone > 0 ? aloneOf(publication) : held}`
  return `Followers of ${name}: ${followersOf(publication)}${known}${error === '' ? '' : `. Its list cannot be renewed: ${error}`}`
}

/** How many followers hold a pin. Empty if it is in no published list. */
export async function copiesOutside(client: FlotillaClient, cid: Cid): Promise<string> {
  const found = await client.outsideCopies(cid).catch(() => null)
  if (found === null) return ''
  const age = found.reportedAt === null ? 'none has reported yet' : `the last one reported ${ago(found.reportedAt)}`
  return `${found.copies === 0 ? 'No follower holds' : found.copies === 1 ? 'One follower holds' : `${found.copies} followers hold`} a copy, too: ${age}.`
}

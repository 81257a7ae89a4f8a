/** Turns CIDs in the cluster's messages into links to their pins. */

import { sanitize, shortId } from '../../../src/status/format.ts'
import { tryCid } from '../../../src/text/codec.ts'
import type { Cid } from '../../../src/types.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'
import { store } from './store.ts'

const namesMax = 500
/** Empty while a name is being read, and for a pin without one. */
const names = new Map<Cid, string>()

/** @param options.isNamed shows the names of the pins, which takes a request for each */
export function withPinLinks(text: string, { isNamed = false } = {}): Child {
  return text.split(/\b(Qm\w{44}|ba[a-z2-7]{20,})\b/).map((part, at) => {
    const cid = at % 2 === 1 ? tryCid(part) : undefined
    return cid === undefined ? part : pinLink(cid, isNamed ? nameOf(cid) : '')
  })
}

export function pinLink(cid: Cid, name: string): HTMLElement {
  return h('a', { href: `#/pins/${cid}`, title: cid }, h('bdi', sanitize(name, 60) || shortId(cid)))
}

/** Preloads names, for text that is drawn only once. Never rejects: without a name, the CID is shown. */
export async function readNames(cids: readonly Cid[]): Promise<void> {
  if (names.size >= namesMax) names.clear()
  for (const cid of cids) names.set(cid, '')
  await Promise.allSettled(cids.map(async cid => names.set(cid, (await live.client.allocation(cid)).name)))
}

function nameOf(cid: Cid): string {
  if (!names.has(cid)) void readNames([cid]).then(() => store.onChange())
  return names.get(cid) ?? ''
}

/** A CID of which only the beginning is known, or the beginning and the end, as lists abbreviate it: `bafybei…x7kq4`. */
import type { Cid } from '../types.ts'

export interface CidPattern {
  readonly start: string
  readonly end: string
}

/** Version 0 in base58, and version 1 in base32. */
const forms = [/^(Qm[1-9A-HJ-NP-Za-km-z]{0,44})(?:(?:…|\.\.\.)([1-9A-HJ-NP-Za-km-z]*))?$/, /^(ba[a-z2-7]*)(?:(?:…|\.\.\.)([a-z2-7]*))?$/]

/** `undefined` if no CID can begin like this. */
export function tryCidPattern(text: string): CidPattern | undefined {
  const [, start, end = ''] = forms.map(form => form.exec(text)).find(found => found !== null) ?? []
  return start === undefined ? undefined : { start, end }
}

export function matchesCid({ start, end }: CidPattern, cid: Cid): boolean {
  return cid.startsWith(start) && cid.endsWith(end)
}

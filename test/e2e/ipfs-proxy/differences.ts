/** Where the proxy may answer other than Kubo, each with its reason; an entry that no case needs any more fails the suite. */
import type { Difference } from './compare.ts'

export interface Allowed {
  readonly cases: RegExp
  readonly field: RegExp
  readonly reason: string
}

export const allowed: readonly Allowed[] = [
  {
    cases: /./,
    field: /^chunks$/,
    reason: 'how an answer is cut into chunks means nothing in HTTP; what waits for the cluster leaves in other pieces'
  },
  {
    cases:
      /^(a failure in the middle of (a pinned upload|dag put)|add of a body whose end is missing|dag\/put\?pin=true of 2|block\/put\?pin=true)/,
    field: /^(body|trailers)$/,
    reason: 'the line that names a root is sent only when the cluster has it; Kubo names roots that it then does not pin'
  },
  {
    cases: /^(a failure in the middle of dag put|dag\/put\?pin=true of 2 +\(2\))/,
    field: /^status$/,
    reason: 'a pinned upload that fails before its first line gets an error status, because many clients read no trailers'
  },
  {
    cases: /^(a failure in the middle of a pinned upload|add of a body whose end is missing)/,
    field: /^complete$/,
    reason: 'a pinned upload that fails after its first line breaks its connection, because many clients read no trailers'
  },
  {
    cases: /^option progress=T? of pin\/add$/,
    field: /^body$/,
    reason: 'to pin again what is pinned, Kubo takes the pin away and walks all blocks, which it counts; the cluster leaves the pin alone'
  }
]

/** What the proxy still does wrong. It is to be empty. */
export const pending: readonly Allowed[] = []

export function isAllowed(title: string, { field }: Difference, table: readonly Allowed[]): Allowed | undefined {
  return table.find(entry => entry.cases.test(title) && entry.field.test(field))
}

/** The rights of callers. Each call declares the one that it needs. */
import { ClusterError } from '../errors.ts'

/** What a caller may do. Each right includes those before it. */
export const rights = ['read', 'pin', 'administer'] as const

export type Right = (typeof rights)[number]

export function allows(own: Right, needed: Right): boolean {
  return rights.indexOf(own) >= rights.indexOf(needed)
}

/** @throws ClusterError `unauthorized` */
export function requireRight({ author, may }: { readonly author: { readonly name: string }; readonly may: Right }, needed: Right): void {
  if (allows(may, needed)) return
  const message = `the token ${author.name} may ${may}, and this needs the right to ${needed}`
  throw new ClusterError({ code: 'unauthorized', isKnown: true }, message)
}

/** The rights of callers. Each call declares the one that it needs. */

/** What a caller may do. Each right includes those before it. */
export const rights = ['read', 'pin', 'administer'] as const

export type Right = (typeof rights)[number]

export function allows(own: Right, needed: Right): boolean {
  return rights.indexOf(own) >= rights.indexOf(needed)
}

/** Reads the answer of Kubo's `repo/stat`. Its numbers are taken from the text, because a JavaScript number cannot hold 2^64 - 1 ("no limit"). */

export interface RepoStat {
  readonly RepoSize: bigint
  readonly StorageMax: bigint
  readonly NumObjects: bigint
}

/** A field that is missing counts as 0. */
export function parseRepoStat(text: string): RepoStat {
  const field = (name: keyof RepoStat) => BigInt(new RegExp(`"${name}":(\\d{1,20})[,}]`).exec(text)?.[1] ?? 0)
  const size = field('RepoSize')
  return { RepoSize: hasWrapped(size) ? 0n : size, StorageMax: field('StorageMax'), NumObjects: field('NumObjects') }
}

/**
 * After a crash, Kubo's count of bytes lacks the last writes (go-ds-flatfs, `diskUsage.cache`). A garbage collection can then take it below
 * zero, which Kubo reports as an unsigned number. Such a repository is nearly empty.
 */
export function hasWrapped(repoSize: bigint | number): boolean {
  return repoSize >= 2n ** 63n
}

/** What the IPFS proxy and the gateway need before a read reaches this peer's Kubo, which stores every block that it fetches. */

export interface ReadAdmission {
  /**
   * Call it before a read begins. It waits for Kubo only briefly, and admits the read if the free space is unknown.
   *
   * @param paths decoded; as many of the read's paths as are known
   * @param options.canBeOffline the caller can forbid Kubo to fetch blocks for this read
   * @returns `undefined` if the read needs no space
   * @throws ClusterError `refused` if Kubo is full, and would have to fetch the content
   */
  admitRead(paths: readonly string[], options?: { readonly canBeOffline?: boolean }): Promise<ReadPermit | undefined>
}

/** Dispose of it when the read has ended. */
export interface ReadPermit extends Disposable {
  /** The caller must forbid Kubo to fetch blocks. */
  readonly mustBeOffline: boolean
  /** Aborts with ClusterError `refused` when the read must stop, because Kubo has become full. */
  readonly signal: AbortSignal
}

/** How a peer reaches etcd. */
import type { Secret } from '../../../src/secret.ts'

export interface EtcdSettings {
  /** Addresses of etcd's members, such as `https://10.0.0.1:2379`. */
  readonly endpoints: readonly string[]
  /** All keys of the cluster begin with it. */
  readonly prefix: string
  /** PEM file of the authority that has signed etcd's certificates. `null`: one that Node.js knows. */
  readonly caFile: string | null
  /** PEM files of the certificate of this peer, and of its key. `null`: it has none. */
  readonly certFile: string | null
  readonly keyFile: string | null
  /** Empty if etcd has no users. */
  readonly user: string
  readonly password: Secret<string> | null
  /** Time to live of a peer's lease. */
  readonly leaseMs: number
}

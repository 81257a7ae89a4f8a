/**
 * The deadlines of the certificates between this peer and etcd. An open connection outlasts its certificates, so without this their end
 * would show only at the next restart or failover.
 */
import { readFile } from 'node:fs/promises'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import type { Pause, Worker } from '../../../src/runtime/worker.ts'
import { EtcdConnection } from '../../consensus/etcd/connection.ts'
import type { EtcdSettings } from '../../consensus/etcd/settings.ts'
import { certificatesIn, chainDeadlines } from './certificate-chain.ts'
import type { Deadline } from './deadlines.ts'

const fileMs = 30_000
/** Each handshake is a new connection, of which etcd may log the end. */
const handshakeMs = 600_000
const retryMs = 60_000

export class EtcdCertificates {
  readonly #settings: EtcdSettings
  /** By file or endpoint. After a failure the last finding stays, because an expired certificate is what makes a handshake fail. */
  readonly #found = new Map<string, readonly Deadline[]>()

  constructor(settings: EtcdSettings) {
    this.#settings = settings
  }

  get deadlines(): readonly Deadline[] {
    return [...this.#found.values()].flat()
  }

  get workers(): readonly Worker[] {
    const { endpoints, certFile } = this.#settings
    const name = 'etcd certificates'
    const secure = endpoints.filter(endpoint => endpoint.startsWith('https:'))
    const ofServers = secure.map(
      (endpoint): Worker => ({ name, intervalMs: handshakeMs, work: signal => this.#readServer(endpoint, signal) })
    )
    if (certFile === null || secure.length === 0) return ofServers
    return [...ofServers, { name, intervalMs: fileMs, work: () => this.#readOwn(certFile) }]
  }

  /** Each connection reads the file anew, so the file is what counts. */
  async #readOwn(file: string): Promise<void> {
    // The next connection reports a file that cannot be read.
    const pem = await readFile(file, 'latin1').catch(() => undefined)
    if (pem === undefined) return
    const subject = `the client certificate for etcd in ${file}`
    const remedy = 'Replace that file and its key, which needs no restart'
    this.#found.set(file, chainDeadlines(certificatesIn(pem), { subject, issued: subject, remedy }))
  }

  /** The handshake shows which authority in `ca_file` is in use. That file may have hundreds, whose ends do not matter. */
  async #readServer(endpoint: string, signal: AbortSignal): Promise<Pause> {
    using etcd = new EtcdConnection({ ...this.#settings, endpoints: [endpoint] })
    // The probes of etcd's members report one that cannot be reached.
    const chain = await unlessAborted(
      etcd.serverCertificates().catch(() => []),
      signal
    )
    if (chain.length === 0) return retryMs
    const remedy = 'Renew it at etcd, and put a new authority into consensus.etcd.ca_file. Peers notice that within ten minutes'
    const texts = { subject: `the certificate of etcd at ${endpoint}`, issued: "etcd's certificates", remedy }
    this.#found.set(endpoint, chainDeadlines(chain, texts))
    return handshakeMs
  }
}

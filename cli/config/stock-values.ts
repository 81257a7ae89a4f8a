/** Values that turn a protection off, and that an `init` has written into every file. Nobody has chosen them, so they count as missing. */
import { type Config, isPinnedOnly, rows } from './config.ts'
import type { Row } from './rows.ts'

export interface StockValue {
  readonly row: Row<unknown>
  readonly value: unknown
  /** Whether the program that has written this file wrote the value. */
  isStockIn(file: FileOrigin): boolean
  /** Whether the default acts otherwise in this configuration, so that the log should say so. Default: it does. */
  mattersIn?(config: Config): boolean
  /** What an operator does who wants the value. */
  readonly choice: string
}

interface FileOrigin {
  /** `flotilla.config_format`. */
  readonly format: number
  has(path: string): boolean
}

export const stockValues: readonly StockValue[] = [
  {
    row: rows.cluster.disableRepinning,
    value: true,
    // An operator may have raised the format of a file of ipfs-cluster, every version of which writes this other key.
    isStockIn: ({ format, has }) => format === 1 || has('cluster.peer_watch_interval'),
    choice: 'run "flotilla config set disable_repinning=true"'
  },
  {
    row: rows.api.gateway.pinnedOnly,
    value: false,
    // A file without this key was not written by `flotilla init`.
    isStockIn: ({ format, has }) => format < 3 && has(rows.flotilla.closeTimeoutMs.path),
    mattersIn: ({ api }) => isPinnedOnly(api.gateway),
    choice: 'set flotilla.config_format to 3'
  }
]

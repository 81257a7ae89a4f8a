/** Transactions of etcd, and the head that each of them renews. */
import { randomBytes } from 'node:crypto'
import type { CallOptions, EtcdConnection } from './connection.ts'
import type { Keys } from './keys.ts'
import { type Comparison, readTransaction, type Step, type Transaction, type TransactionResponse, transactionRequest } from './messages.ts'

const method = '/etcdserverpb.KV/Txn'

/** @throws EtcdError */
export async function transact(
  etcd: Pick<EtcdConnection, 'call'>,
  transaction: Transaction,
  options?: CallOptions
): Promise<TransactionResponse> {
  return readTransaction(await etcd.call(method, transactionRequest(transaction), options))
}

/** A new value for the key by which peers notice a change, and tell one history from another. */
export function newHead({ head }: Pick<Keys, 'head'>): Step {
  return { type: 'put', key: head, value: randomBytes(8) }
}

/** Fails in an etcd that has fewer changes than the mirror. It was restored, and new changes would hide that. */
export function isNotRestored({ head }: Pick<Keys, 'head'>, { headVersion }: { readonly headVersion: number }): readonly Comparison[] {
  return headVersion === 0 ? [] : [{ key: head, writesMin: headVersion }]
}

/** Finds a member whose Kubo has a key with some label. Through the IPFS proxy, a name with that label would hide the key. */
import { z } from 'zod'
import type { Abortable } from '../../../src/runtime/lifetime.ts'
import type { PeerId } from '../../../src/types.ts'
import type { Kubo } from '../../kubo/kubo.ts'
import { endpoint } from '../../net/endpoint.ts'
import type { Rpc } from '../../net/rpc.ts'

const hasKey = endpoint('names/kubo-has-key', { request: z.string().max(1_000), response: z.boolean(), timeoutMs: 5_000 })

export interface KuboLabelsParts {
  readonly rpc: Pick<Rpc, 'self' | 'call' | 'handle'>
  readonly kubo: Pick<Kubo, 'keyLabels'>
  readonly members: () => readonly { readonly id: PeerId; readonly name: string; readonly isAlive: boolean }[]
}

export function serveKuboLabels({ rpc, kubo }: Pick<KuboLabelsParts, 'rpc' | 'kubo'>): void {
  hasKey.serve(rpc, async (label, { signal }) => (await kubo.keyLabels({ signal })).includes(label))
}

/** The name of the member. A Kubo that does not answer counts as one without the key, so that a dead machine does not stop deploys. */
export async function memberWithKey({ rpc, members }: KuboLabelsParts, label: string, { signal }: Abortable): Promise<string | undefined> {
  const asked = members().filter(({ id, isAlive }) => isAlive || id === rpc.self)
  const answers = await Promise.all(asked.map(({ id }) => hasKey.callOr(rpc, id, label, { signal, fallback: () => false })))
  const member = asked[answers.indexOf(true)]
  return member && (member.name || member.id)
}

/**
 * Finds out whether the running Kubo has a `swarm.key`. No command says so, but the transports over UDP cannot use a key: a Kubo with one
 * leaves them out, and does not start if they are enabled (Kubo, `libp2p.Transports`). Address filters and firewalls do not affect that.
 */
import { z } from 'zod'
import { settingOf } from '../../src/kubo/recommended-settings.ts'
import { type Abortable, AbortScope } from '../../src/runtime/lifetime.ts'
import { isRelayed, type Swarm } from './swarm.ts'

/** `unknown`: Kubo runs offline, refuses the commands, or has these transports disabled in its configuration. */
export const swarmKind = z.enum(['public', 'private', 'unknown'])
export type SwarmKind = z.infer<typeof swarmKind>

interface InspectedKubo {
  readonly swarm: Pick<Swarm, 'listenAddresses' | 'udpTransports'>
  config(options: Abortable): Promise<object | null>
}

/** By their keys in `Swarm.Transports.Network`. Without a `swarm.key`, both are enabled by default. */
const keylessTransports = { QUIC: 'quic-v1', WebTransport: 'quic-v1/webtransport' }
const inspectionMs = 5_000

/** @throws ClusterError if Kubo does not answer */
export async function swarmKindOf(kubo: InspectedKubo, { signal }: Abortable): Promise<SwarmKind> {
  using limit = new AbortScope([signal], { ms: inspectionMs })
  const options = { signal: limit.signal }
  if ((await kubo.swarm.listenAddresses(options)).some(isKeyless)) return 'public'
  const present = await kubo.swarm.udpTransports(Object.values(keylessTransports), options)
  if (present === null) return 'unknown'
  if (present.length > 0) return 'public'
  const config = await kubo.config(options)
  if (config === null) return 'unknown'
  const areDisabled = Object.keys(keylessTransports).every(key => settingOf(config, `Swarm.Transports.Network.${key}`) === false)
  return areDisabled ? 'unknown' : 'private'
}

/** Whether only a node without a key can listen on this address. The built-in node of `flotilla up` listens on HTTP. */
function isKeyless(address: string): boolean {
  return !isRelayed(address) && /\/udp\/\d+\/|\/tcp\/\d+\/http\b/.test(address)
}

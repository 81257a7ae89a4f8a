/** A `ContentApi` for a gateway without a peer. The test says where content is, and which names exist. */
import type { Duplex } from 'node:stream'
import type { ContentApi, Holder, Location } from '../../src/api/gateway.ts'
import { defaultGatewayConfig, type GatewayConfig, type OwnName, type Resolution, resolutionOf } from '../../src/api/gateway-hosts.ts'
import { ClusterError } from '../../src/errors.ts'
import { versionsOf } from '../../src/text/codec.ts'
import type { Cid, PeerId } from '../../src/types.ts'

export class MemoryContent implements ContentApi {
  readonly self = 'self' as PeerId
  readonly locations = new Map<Cid, Location>()
  readonly denied = new Set<Cid>()
  readonly names = new Map<string, Resolution>()
  readonly ownNames = new Map<string, OwnName>()
  /** Labels by IPNS name. */
  readonly ownKeys = new Map<string, string>()
  /** Every name that was asked for. */
  readonly resolved: string[] = []
  config: GatewayConfig = defaultGatewayConfig

  async locate(cid: Cid): Promise<Location> {
    for (const version of versionsOf(cid)) {
      const location = this.locations.get(version)
      if (location) return location
    }
    return { kind: 'absent' }
  }

  members(): readonly Holder[] {
    return [{ peer: this.self }]
  }

  isDenied(cid: Cid): boolean {
    return versionsOf(cid).some(version => this.denied.has(version))
  }

  async wasTakenDown(): Promise<boolean> {
    return false
  }

  hasDenyRules(): boolean {
    return this.denied.size > 0
  }

  ownName(name: string): OwnName | undefined {
    return this.ownNames.get(name)
  }

  ownKey(name: string): { readonly label: string } | undefined {
    const label = this.ownKeys.values().find(label => label === name) ?? this.ownKeys.get(name)
    return label === undefined ? undefined : { label }
  }

  hasOwnKeys(): boolean {
    return this.ownKeys.size > 0
  }

  async resolveName(name: string): Promise<Resolution> {
    const own = this.ownName(name)
    if (own !== undefined) return resolutionOf(own)
    this.resolved.push(name)
    return this.names.get(name) ?? { kind: 'absent' }
  }

  async gatewayConfig(): Promise<GatewayConfig> {
    return this.config
  }

  hashesOnRead(): boolean {
    return true
  }

  reportFailedRead(): void {}

  async admitRead(): Promise<undefined> {}

  connect(peer: PeerId): Promise<Duplex> {
    return Promise.reject(new ClusterError({ code: 'peer_unreachable', peer }, 'there is no other peer'))
  }
}

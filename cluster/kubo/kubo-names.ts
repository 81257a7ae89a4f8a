/** What Kubo knows about names: where IPNS names and DNSLink domains lead, and the hosts of its gateway. No call fetches a block. */
import { z } from 'zod'
import { type GatewayConfig, type OwnName, type Resolution, resolutionOf } from '../../src/api/gateway-hosts.ts'
import { KuboError } from '../../src/kubo/kubo-error.ts'
import type { Abortable } from '../../src/runtime/lifetime.ts'
import { tryPeerId } from '../../src/text/codec.ts'
import { tryPath } from '../../src/text/ipfs-path.ts'
import type { Transport } from './transport.ts'

const resolved = z.object({ Path: z.string() })
const flag = z.boolean().nullish()
const publicGateway = z.object({
  Paths: z.array(z.string()).nullish(),
  UseSubdomains: flag,
  NoDNSLink: flag,
  InlineDNSLink: flag,
  DeserializedResponses: flag
})
const config = z.object({
  Gateway: z
    .object({ NoDNSLink: flag, DeserializedResponses: flag, PublicGateways: z.record(z.string(), publicGateway.nullable()).nullish() })
    .nullish()
})

const routing = z.object({ Routing: z.object({ Type: z.string().nullish() }).nullish() })

/** Names that may lead to other names, as in Kubo. */
const depthMax = 32

export class KuboNames {
  readonly #transport: Pick<Transport, 'json' | 'jsonIfAllowed'>

  constructor(transport: Pick<Transport, 'json' | 'jsonIfAllowed'>) {
    this.#transport = transport
  }

  /**
   * Follows one name at a time: a recursive `resolve` would fetch blocks, and `name/resolve` does not tell which name of a chain has failed.
   * @param options.ownName finds a name of the cluster to which another one leads. Kubo would know only an older record of it, or none
   * @throws ClusterError if Kubo does not answer, or refuses the command
   */
  async resolve(
    name: string,
    { ownName, ...options }: { readonly ownName?: (name: string) => OwnName | undefined } & Abortable = {}
  ): Promise<Resolution> {
    const path: string[] = []
    for (let depth = 0, next = name; depth < depthMax; depth++) {
      let value: string
      try {
        const query = `arg=${encodeURIComponent(`/ipns/${next}`)}&recursive=false`
        value = (await this.#transport.json(`resolve?${query}`, resolved, options)).Path
      } catch (error) {
        if (!(error instanceof KuboError && error.hasCommandFailed)) throw error
        if (depth > 0 || tryPeerId(name) !== undefined) return { kind: 'broken' }
        // Kubo's errors differ only in their text.
        if (error.message.includes('more than one IPFS content path')) return { kind: 'unknown', isAmbiguous: true }
        return { kind: /could not find a TXT record|missing a DNSLink record/.test(error.message) ? 'absent' : 'unknown' }
      }
      const target = tryPath(value, { bare: 'none' })
      if (target === undefined || target.namespace === 'ipld') break
      path.unshift(...target.segments)
      if (target.namespace !== 'ipns') return { kind: 'found', root: target.root, path }
      const own = ownName?.(target.root)
      if (own !== undefined) return resolutionOf(own, path)
      next = target.root
    }
    return { kind: 'broken' }
  }

  /** `false` if Kubo is configured without routing: it then takes IPNS records, and stores none. @throws ClusterError if Kubo does not answer */
  async hasRouting({ signal }: Abortable = {}): Promise<boolean> {
    return (await this.#transport.jsonIfAllowed('config/show', routing, { signal }))?.Routing?.Type !== 'none'
  }

  /** Reads Kubo's configuration file, without its secrets. @throws ClusterError if Kubo does not answer, or refuses the command */
  async gatewayConfig(options: Abortable = {}): Promise<GatewayConfig> {
    const { Gateway } = await this.#transport.json('config/show', config, options)
    const isTrustlessOnly = Gateway?.DeserializedResponses === false
    const localhost: z.infer<typeof publicGateway> = { Paths: ['/ipfs', '/ipns'], UseSubdomains: true }
    // `null` removes a default.
    const hosts = Object.entries({ localhost, ...Gateway?.PublicGateways }).flatMap(([pattern, host]) =>
      host === null
        ? []
        : {
            pattern,
            paths: host.Paths ?? [],
            hasSubdomains: host.UseSubdomains ?? false,
            hasDnsLink: !host.NoDNSLink,
            inlinesDnsLink: host.InlineDNSLink ?? false,
            isTrustlessOnly: !(host.DeserializedResponses ?? !isTrustlessOnly)
          }
    )
    return { hosts, hasDnsLink: !Gateway?.NoDNSLink, isTrustlessOnly }
  }
}

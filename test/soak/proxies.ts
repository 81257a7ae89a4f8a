/** The reverse proxies, with HTTPS and one address for all peers: nginx for the APIs, Caddy for the gateway, both set up as the docs say. */
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { get as getPlain, type IncomingMessage } from 'node:http'
import { get } from 'node:https'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { setDefaultCACertificates } from 'node:tls'
import { Caddy, findCaddy } from '../support/caddy.ts'
import { findNginx, Nginx } from '../support/nginx.ts'
import { freeBase } from '../support/ports.ts'

/** Within the block of ports of a peer, and of the reverse proxies. */
export const offsets = { rest: 0, ipfs: 1, pinning: 2, gateway: 3, peers: 4 } as const

export interface Proxies extends AsyncDisposable {
  /** @param place one machine, past the reverse proxies */
  url(port: 'rest' | 'ipfs' | 'pinning' | 'gateway', place?: number): string
  /** The certificates that clients have to trust. This process does. */
  readonly authorityFile: string
  /** Reads from the gateway. @throws Error unless the status is 200 and the body is complete */
  read(
    path: string,
    options: { readonly domain?: string; readonly place?: number | undefined; readonly signal: AbortSignal }
  ): Promise<Buffer>
}

/** @param peerPorts the first port of each peer */
export async function startProxies(folder: string, peerPorts: readonly number[]): Promise<Proxies> {
  const [nginx, caddy] = [findNginx(), findCaddy()]
  if (nginx === undefined || caddy === undefined) throw new Error('the soak needs nginx and Caddy: install both')
  await using opened = new AsyncDisposableStack()
  const base = await freeBase(1)
  const peersAt = (offset: number) => peerPorts.map(port => `127.0.0.1:${port + offset}`)

  const [cert, key, authorityFile] = [join(folder, 'nginx.pem'), join(folder, 'nginx.key'), join(folder, 'authorities.pem')]
  const request = 'req -x509 -newkey rsa:2048 -nodes -days 30 -subj /CN=soak -addext subjectAltName=IP:127.0.0.1'
  execFileSync('openssl', [...request.split(' '), '-out', cert, '-keyout', key], { stdio: 'pipe' })
  // Without proxy_next_upstream, because the ledger has to know how often a call was made.
  const servers = [offsets.rest, offsets.ipfs, offsets.pinning].map(
    offset => `
      upstream peers${offset} { ${peersAt(offset)
        .map(peer => `server ${peer} fail_timeout=2s;`)
        .join(' ')} }
      server {
        listen 127.0.0.1:${base + offset} ssl; ssl_certificate ${cert}; ssl_certificate_key ${key};
        location / {
          proxy_pass http://peers${offset}; proxy_next_upstream off; proxy_set_header Host $http_host;
          proxy_http_version 1.1; proxy_request_buffering off; client_max_body_size 0; proxy_read_timeout 10m;
        }
      }`
  )
  opened.use(await Nginx.serve(nginx, () => servers))

  const balancing = ['lb_policy round_robin', 'health_uri /ipfs/bafkqaaa', 'health_interval 5s']
  const gateways = opened.use(
    await Caddy.start(caddy, {
      ports: [base + offsets.gateway, base + 4, base + 5],
      gatewayPort: (peerPorts[0] ?? 0) + offsets.gateway,
      name: '127.0.0.1',
      edit: file => file.replace(/reverse_proxy .*/, [`reverse_proxy ${peersAt(offsets.gateway).join(' ')} {`, ...balancing].join('\n'))
    })
  )
  const authorities = [cert, gateways.authorityFile].map(file => readFileSync(file, 'utf8'))
  writeFileSync(authorityFile, authorities.join('\n'))
  setDefaultCACertificates(authorities)

  const owned = opened.move()
  const url: Proxies['url'] = (port, place) =>
    place === undefined ? `https://127.0.0.1:${base + offsets[port]}` : `http://${peersAt(offsets[port])[place]}`
  return {
    url,
    authorityFile,
    async read(path, { domain, place, signal }) {
      const asked = (place === undefined ? get : getPlain)(`${url('gateway', place)}${path}`, {
        signal,
        ...(domain && { servername: domain, headers: { host: domain } })
      })
      const [answer] = (await once(asked, 'response')) as [IncomingMessage]
      const body = await buffer(answer)
      if (answer.statusCode !== 200) throw new Error(`status ${answer.statusCode}: ${String(body).trim().slice(0, 300)}`)
      return body
    },
    [Symbol.asyncDispose]: () => owned.disposeAsync()
  }
}

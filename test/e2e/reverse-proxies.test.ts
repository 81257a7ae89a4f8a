/** Large uploads through a real nginx, Caddy and HAProxy, each with the settings of the manual, but without TLS. */
import assert from 'node:assert/strict'
import { execFile, spawnSync } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { mkdir, mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { promisify } from 'node:util'
import { bin } from '../support/command.ts'
import { type Command, DaemonProcess } from '../support/daemon-process.ts'
import { kuboProgram } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { Nginx } from '../support/nginx.ts'
import { freePorts } from '../support/ports.ts'
import { until } from '../support/until.ts'

// Covers: proxy/http, docs/production, docs/https.md

/** The port of the reverse proxy and that of the peer, for ports 9094, 9095 and 9098. */
type Routes = readonly (readonly [outer: number, inner: number])[]

const opened = new AsyncDisposableStack()
let [folder, root] = ['', '']
let peerPorts: readonly number[] = []

const manual = (file: string) => readFile(join(import.meta.dirname, '../../docs', file), 'utf8')
const find = (name: string) => spawnSync('sh', ['-c', `PATH=$PATH:/usr/sbin command -v ${name}`], { encoding: 'utf8' }).stdout.trim()
/** The timeout only ends an upload that hangs. */
const run = async (file: string, ...words: string[]) => (await promisify(execFile)(file, words, { timeout: 120_000 })).stdout
const ipfs = async (port: number, ...words: string[]) => run(await kuboProgram(), '--api', `/ip4/127.0.0.1/tcp/${port}`, ...words)

before(async () => {
  const world = opened.use(await KuboWorld.open({ peers: 1 }))
  const { rest, proxy } = world.peer(0)
  peerPorts = [rest, proxy, world.kubo(0).url].map(address => Number(/\d+$/.exec(address)?.[0]))
  folder = opened.use(await mkdtempDisposable(join(tmpdir(), 'flotilla-proxies-'))).path
  await mkdir(join(folder, 'photos'))
  for (let number = 0; number < 20; number++) await writeFile(join(folder, 'photos', `${number}.jpg`), randomBytes(5 << 20))
  root = (await ipfs(peerPorts[2] ?? 0, 'add', '-Qr', '--only-hash', join(folder, 'photos'))).trim()
})
after(() => opened.disposeAsync())

function testUploads(title: string, name: string, start: (program: string, routes: Routes) => Promise<AsyncDisposable>): void {
  const program = find(name)
  test(`a folder of 100 MiB gets through ${title}, at both ports`, { skip: program === '' && `${name} is not installed` }, async () => {
    const ports = await freePorts()
    const [rest, proxy] = ports
    await using _running = await start(
      program,
      ports.map((outer, at) => [outer, peerPorts[at] ?? 0])
    )
    const answers = (url: string, method: string) =>
      fetch(url, { method }).then(
        async answer => (await answer.text()) !== '' && answer.ok,
        () => false
      )
    await until('it serves the REST API', () => answers(`http://127.0.0.1:${rest}/version`, 'GET'))
    await until('it serves the IPFS proxy', () => answers(`http://127.0.0.1:${proxy}/api/v0/version`, 'POST'))
    const photos = join(folder, 'photos')
    const outputs = [
      await run(process.execPath, bin, '--host', `127.0.0.1:${rest}`, 'add', '-r', photos),
      await ipfs(proxy, 'add', '-r', '--progress', photos),
      await ipfs(proxy, 'add', '-r', '--only-hash', photos)
    ]
    for (const output of outputs) assert.deepEqual([output.match(/Qm\w{44}/g)?.length, output.includes(root)], [21, true])
  })
}

function nginxWith(program: string, routes: Routes, directives: string): Promise<Nginx> {
  const server = ([outer, inner]: Routes[number]) =>
    `server { listen 127.0.0.1:${outer}; location / { proxy_pass http://127.0.0.1:${inner};\n${directives} } }`
  return Nginx.serve(program, () => routes.map(server))
}

async function startWith(name: string, config: string, command: (file: string) => Command): Promise<AsyncDisposable> {
  await writeFile(join(folder, name), config)
  const env = { HOME: folder, XDG_DATA_HOME: folder, XDG_CONFIG_HOME: folder }
  const process = new DaemonProcess(command(join(folder, name)), { env })
  return { [Symbol.asyncDispose]: () => process.kill() }
}

testUploads('nginx', 'nginx', async (program, routes) => {
  const [, directives = ''] = /```nginx\n[\s\S]*?proxy_pass [^\n]*\n([^}]*)/.exec(await manual('https.md')) ?? []
  // Older versions do not know this one, and it matters only for failures.
  return nginxWith(program, routes, directives.replace('proxy_pass_trailers on;', ''))
})

testUploads('nginx with the directives of 0.6.0, which add no forwarding header', 'nginx', (program, routes) =>
  nginxWith(
    program,
    routes,
    'proxy_set_header Host $http_host; proxy_http_version 1.1; proxy_request_buffering off; client_max_body_size 0;'
  )
)

// These directives give an older nginx the defaults of 1.29.7.
testUploads('a current nginx with only a larger size limit', 'nginx', (program, routes) =>
  nginxWith(program, routes, 'proxy_http_version 1.1; proxy_set_header Connection ""; client_max_body_size 0;')
)

testUploads('Caddy', 'caddy', async (program, routes) => {
  const [, site = ''] = /```caddyfile\n([^`]*)/.exec(await manual('https.md')) ?? []
  const sites = routes.map(([outer, inner]) =>
    site.replace('cluster.example.com', `http://127.0.0.1:${outer}`).replace(':9094', `:${inner}`)
  )
  const config = ['{\n\tadmin off\n\tdefault_bind 127.0.0.1\n}', ...sites].join('\n')
  return startWith('Caddyfile', config, file => [program, 'run', '--config', file])
})

testUploads('HAProxy', 'haproxy', async (program, routes) => {
  const routeOf = (port: string) => routes[['9094', '9095', '9098'].indexOf(port)] ?? assert.fail(`port ${port} is not known`)
  const config = (await manual('production/haproxy.cfg'))
    .replaceAll(/^ *(user|group) .*\n/gm, '')
    .replaceAll(/bind 127\.0\.0\.1:(\d+)/g, (_, port) => `bind 127.0.0.1:${routeOf(port)[0]}`)
    .replaceAll(/192\.0\.2\.\d+:(\d+)/g, (_, port) => `127.0.0.1:${routeOf(port)[1]}`)
    // A loaded machine must not take the only peer out.
    .replace('timeout check 2s', 'timeout check 60s')
  return startWith('haproxy.cfg', config, file => [program, '-db', '-f', file])
})

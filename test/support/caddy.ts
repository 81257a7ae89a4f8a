/** A real Caddy with docs/production/Caddyfile: on loopback, without an admin port, and with an authority of its own in place of ACME. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdir, mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { connect } from 'node:tls'
import { certificates } from './certificates.ts'
import { killOnExit } from './kill-on-exit.ts'
import { until } from './until.ts'

/** The path of an installed Caddy, if there is one. */
export function findCaddy(): string | undefined {
  const { status, stdout } = spawnSync('sh', ['-c', 'command -v caddy'], { encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}

/**
 * Makes one handshake, in which Caddy may issue the certificate of `name`, and waits until every client finds it valid. Caddy does not
 * backdate it, and OpenSSL compares with time(), which on Linux still shows the previous second for some milliseconds.
 * @throws Error if Caddy refuses the handshake
 */
export async function obtainCertificate(port: number, name: string): Promise<void> {
  const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...(name !== '127.0.0.1' && { servername: name }) })
  try {
    await once(socket, 'secureConnect')
    const ageMs = Date.now() - Date.parse(socket.getPeerCertificate().valid_from)
    if (ageMs < 1_000) await sleep(1_000 - ageMs)
  } finally {
    socket.destroy()
  }
}

interface CaddySettings {
  /** For HTTPS, for the redirects from HTTP, and for the site that `ask` names. */
  readonly ports: readonly [https: number, http: number, ask: number]
  readonly gatewayPort: number
  /** In place of the main name of the file. */
  readonly name?: string
  /** What an operator would change in the file. */
  readonly edit?: (file: string) => string
}

export class Caddy implements AsyncDisposable {
  readonly #folder: string
  readonly #launch: () => Promise<ChildProcess>
  #process: ChildProcess | undefined

  private constructor(folder: string, launch: () => Promise<ChildProcess>) {
    this.#folder = folder
    this.#launch = launch
  }

  static async start(program: string, { ports, gatewayPort, name = 'example.net', edit = file => file }: CaddySettings): Promise<Caddy> {
    const folder = await mkdtemp(join(tmpdir(), 'caddy-'))
    const [port, httpPort, askPort] = ports
    const options = [
      'admin off',
      'local_certs',
      'skip_install_trust',
      'default_bind 127.0.0.1',
      `https_port ${port}`,
      `http_port ${httpPort}`
    ]
    const file = edit(await readFile(join(import.meta.dirname, '../../docs/production/Caddyfile'), 'utf8'))
      .replace(/^\{$/m, ['{', ...options].join('\n\t'))
      .replace(/^example\.net /m, `${name} `)
      .replaceAll('127.0.0.1:9098', `127.0.0.1:${gatewayPort}`)
      .replaceAll('127.0.0.1:9089', `127.0.0.1:${askPort}`)
      .replaceAll('/etc/caddy', folder)
    await writeFile(join(folder, 'Caddyfile'), file)
    await writeFile(join(folder, 'wildcard.pem'), certificates.wildcard.cert)
    await writeFile(join(folder, 'wildcard.key'), certificates.wildcard.key)
    // At its start, Caddy cleans its storage while it saves the certificate of `name`. If that removes the new, still empty folder, the next
    // attempt comes only after a minute.
    await mkdir(join(folder, 'caddy/certificates/local', name, 'not-empty'), { recursive: true })
    const caddy = new Caddy(folder, () => launch(program, { folder, port, name }))
    await caddy.restart()
    return caddy
  }

  /** The file with the certificate of its authority. */
  get authorityFile(): string {
    return join(this.#folder, 'caddy/pki/authorities/local/root.crt')
  }

  /** The new process finds the stored certificates. */
  async restart(): Promise<void> {
    await this.#kill()
    this.#process = await this.#launch()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#kill()
    await rm(this.#folder, { recursive: true, force: true })
  }

  async #kill(): Promise<void> {
    if (this.#process?.kill('SIGKILL')) await once(this.#process, 'exit')
  }
}

async function launch(program: string, { folder, port, name }: { folder: string; port: number; name: string }): Promise<ChildProcess> {
  const env = { HOME: folder, XDG_DATA_HOME: folder, XDG_CONFIG_HOME: folder }
  const child = killOnExit(spawn(program, ['run', '--config', 'Caddyfile'], { cwd: folder, env, stdio: ['ignore', 'ignore', 'pipe'] }))
  let log = ''
  // The HTTPS port may open before the one for `ask`, and the cleaning could remove the folder of a certificate that a test asks for.
  let awaited = ['serving initial configuration', 'finished cleaning storage']
  child.stderr?.on('data', chunk => {
    awaited = awaited.filter(message => !`${log}${chunk}`.includes(message))
    log = `${log}${chunk}`.slice(-4_000)
  })
  await until('Caddy has its certificate', () => {
    if (child.exitCode !== null) throw new Error(`Caddy has ended with ${child.exitCode}`)
    if (awaited.length > 0) return false
    return obtainCertificate(port, name).then(
      () => true,
      () => false
    )
  }).catch(cause => {
    child.kill('SIGKILL')
    throw new Error(`Caddy does not start: ${log}`, { cause })
  })
  return child
}

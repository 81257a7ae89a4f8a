/** A real Caddy with docs/production/Caddyfile: on loopback, without an admin port, and with an authority of its own in place of ACME. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { connect } from 'node:tls'
import { certificates } from './certificates.ts'
import { killOnExit } from './kill-on-exit.ts'
import { until } from './until.ts'

/** The path of an installed Caddy, if there is one. */
export function findCaddy(): string | undefined {
  const { status, stdout } = spawnSync('sh', ['-c', 'command -v caddy'], { encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}

interface CaddySettings {
  /** For HTTPS, and for the redirects from HTTP. */
  readonly ports: readonly [https: number, http: number, ...unused: number[]]
  readonly gatewayPort: number
  /** In place of the main name of the file. */
  readonly name?: string
  /** What an operator would change in the file. */
  readonly edit?: (file: string) => string
}

export class Caddy implements AsyncDisposable {
  readonly #folder: string
  readonly #process: ChildProcess

  private constructor(folder: string, process: ChildProcess) {
    this.#folder = folder
    this.#process = process
  }

  static async start(program: string, { ports, gatewayPort, name = 'example.net', edit = file => file }: CaddySettings): Promise<Caddy> {
    const folder = await mkdtemp(join(tmpdir(), 'caddy-'))
    const [port, httpPort] = ports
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
      .replaceAll('/etc/caddy', folder)
    await writeFile(join(folder, 'Caddyfile'), file)
    await writeFile(join(folder, 'wildcard.pem'), certificates.wildcard.cert)
    await writeFile(join(folder, 'wildcard.key'), certificates.wildcard.key)
    const env = { HOME: folder, XDG_DATA_HOME: folder, XDG_CONFIG_HOME: folder }
    const child = killOnExit(spawn(program, ['run', '--config', 'Caddyfile'], { cwd: folder, env, stdio: ['ignore', 'ignore', 'pipe'] }))
    let log = ''
    child.stderr?.on('data', chunk => (log = `${log}${chunk}`.slice(-4_000)))
    const caddy = new Caddy(folder, child)
    await until('Caddy has its certificate', () => {
      if (child.exitCode !== null) throw new Error(`Caddy does not start: ${log}`)
      const socket = connect({ host: '127.0.0.1', port, rejectUnauthorized: false, ...(name !== '127.0.0.1' && { servername: name }) })
      return once(socket, 'secureConnect')
        .then(Boolean, () => false)
        .finally(() => socket.destroy())
    })
    return caddy
  }

  /** The file with the certificate of its authority. */
  get authorityFile(): string {
    return join(this.#folder, 'caddy/pki/authorities/local/root.crt')
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#process.exitCode === null) {
      const ended = once(this.#process, 'exit')
      this.#process.kill('SIGKILL')
      await ended
    }
    await rm(this.#folder, { recursive: true, force: true })
  }
}

/** A real nginx in front of ports of this machine, with a plain `proxy_pass`: it speaks HTTP/1.0 to them, and drops trailers. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { killOnExit } from './kill-on-exit.ts'
import { until } from './until.ts'

/** The path of an installed nginx, if there is one. */
export function findNginx(): string | undefined {
  const { status, stdout } = spawnSync('sh', ['-c', 'PATH=$PATH:/usr/sbin command -v nginx'], { encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}

export class Nginx implements AsyncDisposable {
  readonly #folder: string
  readonly #process: ChildProcess

  private constructor(folder: string, process: ChildProcess) {
    this.#folder = folder
    this.#process = process
  }

  /** @param settings lines for the `location` block, such as `proxy_http_version 1.1;` */
  static async start(program: string, ports: readonly number[], settings = ''): Promise<Nginx> {
    return Nginx.serve(program, folder =>
      ports.map(port => `server { listen unix:${folder}/${port}; location / { proxy_pass http://127.0.0.1:${port}; ${settings} } }`)
    )
  }

  /** @param serversIn the `server` blocks, given the folder for their sockets */
  static async serve(program: string, serversIn: (folder: string) => readonly string[]): Promise<Nginx> {
    const folder = await mkdtemp(join(tmpdir(), 'nginx-'))
    const servers = serversIn(folder)
    const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(name => `${name}_temp_path ${folder}/${name};`)
    const lines = [
      ...['daemon off;', 'master_process off;', `pid ${folder}/pid;`, `error_log ${folder}/errors;`, 'events {}'],
      ...['http {', 'access_log off;', ...temporary, ...servers, '}']
    ]
    await writeFile(join(folder, 'nginx.conf'), lines.join('\n'))
    const child = killOnExit(spawn(program, ['-p', folder, '-c', join(folder, 'nginx.conf'), '-e', join(folder, 'errors')]))
    await until('nginx listens', () => existsSync(join(folder, 'pid')) || child.exitCode !== null)
    if (child.exitCode !== null) throw new Error(`nginx does not start: ${await readFile(join(folder, 'errors'), 'utf8')}`)
    return new Nginx(folder, child)
  }

  get pid(): number {
    return this.#process.pid ?? 0
  }

  /** The Unix socket on which it serves `port`. */
  socketOf(port: number): string {
    return join(this.#folder, String(port))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#process.exitCode === null) {
      const ended = once(this.#process, 'exit')
      this.#process.kill()
      await ended
    }
    await rm(this.#folder, { recursive: true, force: true })
  }
}

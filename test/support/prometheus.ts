/** A real Prometheus that reads metrics every second. */
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { killOnExit } from './kill-on-exit.ts'
import { freePorts } from './ports.ts'
import { until } from './until.ts'

/** The path of an installed `prometheus` or `promtool`, if there is one. */
export function findProgram(name: 'prometheus' | 'promtool'): string | undefined {
  const { status, stdout } = spawnSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' })
  return status === 0 ? stdout.trim() : undefined
}

export interface Alert {
  readonly labels: Readonly<Record<string, string>>
  readonly annotations: Readonly<Record<string, string>>
  readonly state: 'pending' | 'firing'
}

export class Prometheus implements AsyncDisposable {
  readonly #folder: string
  readonly #port: number
  readonly #process: ChildProcess

  private constructor(folder: string, port: number, process: ChildProcess) {
    this.#folder = folder
    this.#port = port
    this.#process = process
  }

  /** @param targets such as `127.0.0.1:8888`; they are the job `flotilla` */
  static async start(
    program: string,
    { rules, targets }: { readonly rules: string; readonly targets: readonly string[] }
  ): Promise<Prometheus> {
    const folder = await mkdtemp(join(tmpdir(), 'prometheus-'))
    const [port] = await freePorts()
    await writeFile(join(folder, 'flotilla.rules.yml'), rules)
    // JSON is YAML.
    const settings = {
      global: { scrape_interval: '1s', evaluation_interval: '1s' },
      rule_files: ['flotilla.rules.yml'],
      scrape_configs: [{ job_name: 'flotilla', static_configs: [{ targets }] }]
    }
    await writeFile(join(folder, 'prometheus.yml'), JSON.stringify(settings))
    const words = [
      `--config.file=${join(folder, 'prometheus.yml')}`,
      `--storage.tsdb.path=${join(folder, 'data')}`,
      `--web.listen-address=127.0.0.1:${port}`,
      '--log.level=warn'
    ]
    const child = killOnExit(spawn(program, words, { stdio: ['ignore', 'ignore', 'pipe'] }))
    let complaint = ''
    child.stderr?.on('data', chunk => (complaint = `${complaint}${chunk}`.slice(-2_000)))
    const prometheus = new Prometheus(folder, port, child)
    await until(
      'Prometheus is ready',
      async () => {
        if (child.exitCode !== null) throw new Error(`Prometheus ended with ${child.exitCode}: ${complaint}`)
        return (await fetch(`http://127.0.0.1:${port}/-/ready`).catch(() => undefined))?.ok
      },
      30_000
    )
    return prometheus
  }

  /** Alerts that fire now. */
  async firing(): Promise<readonly Alert[]> {
    const { alerts } = (await this.#ask('alerts')) as { readonly alerts: readonly Alert[] }
    return alerts.filter(({ state }) => state === 'firing')
  }

  /** The series that a query finds now. @throws Error if Prometheus refuses the query */
  async query(expression: string): Promise<readonly { readonly metric: Readonly<Record<string, string>> }[]> {
    const found = (await this.#ask(`query?${new URLSearchParams({ query: expression })}`)) as { readonly result: readonly [] }
    return found.result
  }

  async #ask(path: string): Promise<unknown> {
    const answer = await fetch(`http://127.0.0.1:${this.#port}/api/v1/${path}`)
    const { data, error } = (await answer.json()) as { readonly data: unknown; readonly error?: string }
    if (error !== undefined) throw new Error(error)
    return data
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

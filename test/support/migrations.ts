/** Runs `flotilla migrate` on the machines of `go-cluster.ts`, and stops the daemons that it leaves in the background. */
import assert from 'node:assert/strict'
import { realpath } from 'node:fs/promises'
import { delimiter, join } from 'node:path'
import { isAlive, lockOwnerOf } from '../../cli/folder/lock.ts'
import { ipfsClusterDaemons } from '../../cli/migrate/services.ts'
import { bin } from './command.ts'
import { DaemonProcess } from './daemon-process.ts'
import type { Machine } from './go-cluster.ts'
import { ipfsClusterFolder } from './optional-programs.ts'
import { until } from './until.ts'

export class Migrations implements AsyncDisposable {
  readonly #machines: readonly Machine[]
  readonly #commands: DaemonProcess[] = []

  constructor(machines: readonly Machine[]) {
    this.#machines = machines
  }

  /** Both folders are named, so that the command cannot find a service of the machine that runs the test. */
  start(words: readonly string[], { home }: Machine): DaemonProcess {
    const folders = { HOME: home, FLOTILLA_PATH: join(home, '.flotilla'), IPFS_CLUSTER_PATH: join(home, '.ipfs-cluster') }
    const env = { ...folders, PATH: [ipfsClusterFolder, process.env.PATH].join(delimiter) }
    const command = new DaemonProcess([process.execPath, bin, 'migrate', ...words], { env })
    this.#commands.push(command)
    return command
  }

  /** @returns the output of the first machine */
  succeed(words: readonly string[], machines: readonly Machine[]): Promise<string> {
    return this.succeeded(machines.map(machine => this.start(words, machine)))
  }

  async succeeded(commands: readonly DaemonProcess[]): Promise<string> {
    const outputs = (): string => commands.map(({ output }) => output).join('\n')
    const failures = commands.map(async command => assert.equal(await command.ended(), 0, command.output))
    const ended = until('the commands end', () => commands.every(({ isRunning }) => !isRunning), 150_000)
    await Promise.all([...failures, ended.catch(() => assert.fail(outputs()))])
    return commands[0]?.output ?? ''
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#commands.map(command => command.stop()))
    const running = await ipfsClusterDaemons()
    for (const { home } of this.#machines) {
      const pids = [await lockOwnerOf(join(home, '.flotilla')), running.get(await realpath(join(home, '.ipfs-cluster')))]
      for (const pid of pids.filter(pid => pid !== undefined)) {
        process.kill(pid, 'SIGKILL')
        await until('the daemon has ended', () => !isAlive(pid))
      }
    }
  }
}

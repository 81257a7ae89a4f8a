/** Several machines of one operator. */
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { TestHost } from './host.ts'
import { freeBase } from './ports.ts'

export class TestHosts implements AsyncDisposable {
  readonly workFolder: string
  readonly hosts: readonly TestHost[]

  private constructor(workFolder: string, hosts: readonly TestHost[]) {
    this.workFolder = workFolder
    this.hosts = hosts
  }

  static async open(...names: string[]): Promise<TestHosts> {
    const workFolder = await mkdtemp(join(tmpdir(), 'flotilla-hosts-'))
    const port = await freeBase(names.length)
    return new TestHosts(workFolder, await Promise.all(names.map((name, at) => TestHost.open(name, { workFolder, port: port + 10 * at }))))
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const host of this.hosts) await host[Symbol.asyncDispose]()
    await rm(this.workFolder, { recursive: true, force: true, maxRetries: 5, retryDelay: 200 })
  }
}

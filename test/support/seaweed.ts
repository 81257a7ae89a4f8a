/** A real S3 server on loopback: SeaweedFS, from `WEED_BIN` or the PATH. Tests that need it are skipped where it is missing. */
import { type ChildProcess, execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { promisify } from 'node:util'
import { AwsClient } from 'aws4fetch'
import { killOnExit } from './kill-on-exit.ts'
import { freeBase } from './ports.ts'
import { until } from './until.ts'

/** The path of a program: the given one, or else one on the PATH. */
export function findProgram(name: string, given: string | undefined): string | undefined {
  return (given ? [given] : (process.env.PATH ?? '').split(delimiter).map(folder => join(folder, name))).find(existsSync)
}

const weed = findProgram('weed', process.env.WEED_BIN)
/** The reason to skip a test; `false` if SeaweedFS is there. */
export const withoutSeaweed = weed === undefined && 'SeaweedFS is not installed: put weed on the PATH, or name it in WEED_BIN'

export const rclone = findProgram('rclone', process.env.RCLONE_BIN)
export const withoutRclone = rclone === undefined && 'rclone is not installed: put it on the PATH, or name it in RCLONE_BIN'

const keys = {
  admin: { accessKeyId: 'test-admin', secretAccessKey: 'secret-of-the-admin' },
  reader: { accessKeyId: 'test-reader', secretAccessKey: 'secret-of-the-reader' }
}

export class Seaweed implements AsyncDisposable {
  /** It exists, and is empty at the start. */
  readonly bucket = 'backups'
  readonly endpoint: string
  readonly #folder: string
  readonly #process: ChildProcess

  private constructor(folder: string, endpoint: string, child: ChildProcess) {
    this.#folder = folder
    this.endpoint = endpoint
    this.#process = child
  }

  /** @param options.volumes of `volumeMiB` each: few and small ones make a server that gets full */
  static async start({ volumes = 100, volumeMiB = 1_000 } = {}): Promise<Seaweed> {
    if (weed === undefined) throw new Error(String(withoutSeaweed))
    const folder = await mkdtemp(join(tmpdir(), 'flotilla-seaweed-'))
    const identity = (name: keyof typeof keys, actions: readonly string[]) => ({
      name,
      actions,
      credentials: [{ accessKey: keys[name].accessKeyId, secretKey: keys[name].secretAccessKey }]
    })
    const identities = [identity('admin', ['Admin', 'Read', 'Write', 'List']), identity('reader', ['Read', 'List'])]
    await writeFile(join(folder, 's3.json'), JSON.stringify({ identities }))
    const base = await freeBase(1)
    const ports = ['s3', 'master', 'volume', 'filer'].flatMap((part, at) => [
      `-${part}.port=${base + 2 * at}`,
      `-${part}.port.grpc=${base + 2 * at + 1}`
    ])
    const words = [
      ...[
        '-logtostderr',
        'server',
        `-dir=${folder}`,
        '-ip=127.0.0.1',
        '-ip.bind=127.0.0.1',
        '-master.telemetry=false',
        '-master.peers=none'
      ],
      ...['-s3', `-s3.config=${join(folder, 's3.json')}`, '-s3.port.iceberg=0', ...ports],
      ...['s3', 'filer'].map(part => `-${part}.localSocket=${join(folder, `${part}.sock`)}`),
      ...[`-volume.max=${volumes}`, `-master.volumeSizeLimitMB=${volumeMiB}`, '-volume.minFreeSpace=1MiB']
    ]
    const child = killOnExit(spawn(weed, words, { cwd: folder, stdio: 'ignore', env: { HOME: folder } }))
    const server = new Seaweed(folder, `http://127.0.0.1:${base}`, child)
    const client = new AwsClient({ ...keys.admin, service: 's3', region: 'us-east-1', retries: 0 })
    const send = (path: string, method: string, body: string | null = null) =>
      client.fetch(`${server.endpoint}/${server.bucket}${path}`, { method, body }).then(
        async answer => (await answer.arrayBuffer()) && answer.ok,
        () => false
      )
    try {
      // It accepts a bucket before it can store a file.
      await until('SeaweedFS stores a file', async () => {
        await send('', 'PUT')
        return (await send('/probe', 'PUT', 'x'.repeat(2_000))) && (await send('/probe', 'DELETE'))
      })
    } catch (error) {
      await server[Symbol.asyncDispose]()
      throw error
    }
    return server
  }

  /** For a command, with a key that may do anything. */
  get variables(): Record<string, string> {
    return this.#variablesOf('admin')
  }

  /** With a key that may only read and list. */
  get readerVariables(): Record<string, string> {
    return this.#variablesOf('reader')
  }

  /** Makes the bucket read-only, or writable again. SeaweedFS enforces a quota in this way. */
  async setFull(isFull: boolean): Promise<void> {
    const base = Number(new URL(this.endpoint).port)
    const servers = [`-master=127.0.0.1:${base + 2}.${base + 3}`, `-filer=127.0.0.1:${base + 6}.${base + 7}`]
    const shell = promisify(execFile)(this.#process.spawnfile, ['shell', ...servers], {
      cwd: this.#folder,
      env: { HOME: this.#folder, TMPDIR: this.#folder }
    })
    shell.child.stdin?.end(`fs.configure -locationPrefix=/buckets/${this.bucket}/ ${isFull ? '-readOnly' : '-delete'} -apply\n`)
    await shell
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#process.kill('SIGKILL')) await once(this.#process, 'exit')
    await rm(this.#folder, { recursive: true, force: true })
  }

  #variablesOf(name: keyof typeof keys): Record<string, string> {
    const { accessKeyId, secretAccessKey } = keys[name]
    return { AWS_ENDPOINT_URL: this.endpoint, AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey }
  }
}

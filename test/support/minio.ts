/** A second real S3 server on loopback: MinIO, from `MINIO_BIN` or the PATH. Tests that need it are skipped where it is missing. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { hash } from 'node:crypto'
import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { AwsClient } from 'aws4fetch'
import { killOnExit } from './kill-on-exit.ts'
import { freeBase } from './ports.ts'
import { findProgram } from './seaweed.ts'
import { until } from './until.ts'

const minio = findProgram('minio', process.env.MINIO_BIN)
/** The reason to skip a test; `false` if MinIO is there. */
export const withoutMinio = minio === undefined && 'MinIO is not installed: put minio on the PATH, or name it in MINIO_BIN'

const key = { accessKeyId: 'test-admin', secretAccessKey: 'secret-of-the-admin' }
const client = new AwsClient({ ...key, service: 's3', region: 'us-east-1', retries: 0 })

export class Minio implements AsyncDisposable {
  /** It exists, and is empty at the start. */
  readonly bucket = 'backups'
  /** For a command, with a key that may do anything. */
  readonly variables: Record<string, string>
  readonly #owned = new AsyncDisposableStack()

  private constructor(endpoint: string) {
    this.variables = { AWS_ENDPOINT_URL: endpoint, AWS_ACCESS_KEY_ID: key.accessKeyId, AWS_SECRET_ACCESS_KEY: key.secretAccessKey }
  }

  static async start(): Promise<Minio> {
    if (minio === undefined) throw new Error(String(withoutMinio))
    await using opened = new AsyncDisposableStack()
    const folder = await mkdtemp(join(tmpdir(), 'flotilla-minio-'))
    opened.defer(() => rm(folder, { recursive: true, force: true }))
    const address = `127.0.0.1:${await freeBase(1)}`
    const login = { MINIO_ROOT_USER: key.accessKeyId, MINIO_ROOT_PASSWORD: key.secretAccessKey }
    // With MINIO_CI_CD it takes little memory, and with --quiet it does not look for updates.
    const env = { HOME: folder, ...login, MINIO_BROWSER: 'off', MINIO_UPDATE: 'off', MINIO_CI_CD: 'on' }
    const child = killOnExit(spawn(minio, ['server', '--quiet', '--address', address, join(folder, 'data')], { stdio: 'ignore', env }))
    opened.defer(async () => void (child.kill('SIGKILL') && (await once(child, 'exit'))))
    const server = new Minio(`http://${address}`)
    await until('MinIO makes a bucket', () => server.#put(server.bucket).catch(() => false), 60_000)
    server.#owned.use(opened.move())
    return server
  }

  /** Sets a quota of one byte, or none. A larger one would take effect only when MinIO has counted the bucket, a minute later. */
  async setFull(isFull: boolean): Promise<void> {
    const quota = JSON.stringify({ quota: isFull ? 1 : 0, quotatype: 'hard' })
    assert.ok(await this.#put(`minio/admin/v3/set-bucket-quota?bucket=${this.bucket}`, quota))
  }

  /** Makes a bucket with Object Lock, and so with versioning. */
  async addLockedBucket(name: string): Promise<void> {
    assert.ok(await this.#put(name, '', { 'x-amz-bucket-object-lock-enabled': 'true' }))
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#owned.disposeAsync()
  }

  async #put(path: string, body = '', more: Record<string, string> = {}): Promise<boolean> {
    // The admin API refuses an unsigned body.
    const headers = { ...more, 'x-amz-content-sha256': hash('sha256', body) }
    const answer = await client.fetch(`${this.variables.AWS_ENDPOINT_URL}/${path}`, { method: 'PUT', body, headers })
    await answer.arrayBuffer()
    return answer.ok
  }
}

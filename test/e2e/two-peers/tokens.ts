/** Tokens on real peers with real Kubos: used by `flotilla`, by `ipfs`, and by the pinning client of a Kubo. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { describe, test } from 'node:test'
import { promisify } from 'node:util'
import { FlotillaClient } from '../../../src/client/node-client.ts'
import { isFault } from '../../../src/errors.ts'
import { start } from '../../support/command.ts'
import { until } from '../../support/until.ts'
import { cluster, kubo, program } from './cluster.ts'

const run = promisify(execFile)

describe('tokens of a running cluster', () => {
  const flotilla = async (words: readonly string[], variables: Readonly<Record<string, string>> = {}, peer = 0) => {
    const { code, out, err } = await start(words, { ...variables, FLOTILLA_HOST: cluster.peer(peer).rest })
    assert.equal(code, 0, err)
    return out.trim()
  }
  const ipfs = async (token: string, ...words: string[]) => {
    const env = { ...process.env, IPFS_PATH: join(cluster.dir, 'client') }
    const auth = ['--api', cluster.peer(1).door, '--api-auth', `bearer:${token}`]
    return (await run(program, [...auth, ...words], { env, timeout: 60_000 })).stdout.trim()
  }
  const made = (name: string, ...options: string[]) => flotilla(['token', 'add', name, ...options])

  test('two customers share a file: it stays listed for each until that customer removes it', async () => {
    const [a, b] = [await made('a', '--prefix', 'a/', '--max-bytes', '1MB', '--for', '90d'), await made('b', '--prefix', 'b/')]
    const file = join(cluster.dir, 'shared.txt')
    await writeFile(file, 'both want this')
    // One by `ipfs add`, the other by the pinning service.
    const cid = await ipfs(a, 'add', '--quieter', '--cid-version=1', file)
    const remote = (...words: string[]) =>
      run(program, ['--api', kubo.address, 'pin', 'remote', ...words], { env: { ...process.env, IPFS_PATH: kubo.folder }, timeout: 60_000 })
    await remote('service', 'add', 'b', cluster.peer(0).pinning, b)
    assert.match((await remote('add', '--service=b', '--name=mine', cid)).stdout, /Status: +pinned/)

    assert.equal(await ipfs(a, 'pin', 'ls', '--names', '--type=recursive'), `${cid} recursive a/`)
    assert.equal(await ipfs(b, 'pin', 'ls', '--names', '--type=recursive'), `${cid} recursive b/mine`)
    assert.equal(await ipfs(b, 'cat', cid), 'both want this')
    await assert.rejects(ipfs(a, 'files', 'ls'), /does not allow files\/ls/)

    assert.match(await ipfs(a, 'pin', 'rm', cid), /unpinned/)
    await assert.rejects(ipfs(a, 'pin', 'rm', cid), /not pinned/)
    assert.deepEqual([await cluster.hasPin(0, cid), await cluster.hasPin(1, cid)], [true, true])
    assert.match(await flotilla(['pin', 'ls'], { FLOTILLA_TOKEN: b }), new RegExp(cid))
    assert.doesNotMatch(await flotilla(['pin', 'ls'], { FLOTILLA_TOKEN: a }), new RegExp(cid))
    await remote('rm', '--service=b', '--name=mine')
    await until('the pin is gone', async () => !(await cluster.hasPin(0, cid)) && !(await cluster.hasPin(1, cid)))

    const listed = await flotilla(['token', 'ls'])
    assert.match(listed, /^a +pin +a\/ +0 +0 B of 1\.0 MB /m)
    await assert.rejects(ipfs(a, 'add', '--quieter', program), /allows 1\.0 MB/)
    assert.ok(!listed.includes(a) && !listed.includes('flotilla_'))
  })

  test('events name who invited, revoked, collected garbage and replaced the secret', async () => {
    const token = await made('operator', '--may', 'administer')
    await using client = new FlotillaClient({ address: cluster.peer(1).rest, token })
    const { id } = await client.invite()
    await client.revokeInvitation(id)
    for await (const _ of client.collectGarbage());
    await client.replaceSecret({ keepOld: true })
    await client.endOldSecret()
    const texts: string[] = []
    for await (const { author, text } of client.events()) if (author?.name === 'operator') texts.push(text)
    assert.deepEqual(texts, [
      'an invitation for a new peer was made',
      'an invitation was revoked',
      'a garbage collection was asked for',
      'the secret of the cluster was replaced',
      'the old secret of the cluster was ended'
    ])
  })

  test('after its removal a token is refused by all peers at once', async () => {
    const token = await made('short', '--may', 'read')
    const file = join(cluster.dir, 'token')
    await writeFile(file, `${token}\n`)
    for (const peer of [0, 1]) await flotilla(['pin', 'ls'], { FLOTILLA_TOKEN_FILE: file }, peer)
    await flotilla(['token', 'rm', 'short'])
    for (const peer of [1, 0]) {
      await using client = new FlotillaClient({ address: cluster.peer(peer).rest, token })
      await assert.rejects(client.version(), error => isFault(error, 'unauthorized'))
    }
  })
})

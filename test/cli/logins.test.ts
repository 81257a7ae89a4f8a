/** A password in an address reaches no message, wherever the address is typed. */
import assert from 'node:assert/strict'
import { mkdtempDisposable, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { readFollowConfig } from '../../cli/follow/follow-file.ts'
import { kuboLogin } from '../../cli/follow/kubo-login.ts'
import { resolveLink } from '../../cli/follow/link.ts'
import { remotePins } from '../../cli/state/import-remote.ts'
import { publisherAddress } from '../../src/api/followers.ts'
import { FlotillaClient } from '../../src/client/node-client.ts'
import { kuboAddress, socketAddressOf } from '../../src/text/address.ts'
import { typedCid } from '../../src/text/typed-cid.ts'
import { start } from '../support/command.ts'

test('readers of addresses repeat no password, however wrong the address is', async () => {
  const readers = [
    kuboAddress,
    socketAddressOf,
    publisherAddress,
    resolveLink,
    (text: string) => resolveLink(`k51${'q'.repeat(59)}@${text}`)
  ]
  for (const password of ['hunter2', 'a/hunter2', 'a@hunter2', 'a hunter2', `hunter2${'x'.repeat(300)}`]) {
    const isSilent = (error: Error) => /expected text like/.test(error.message) && !error.message.includes('hunter2')
    for (const before of ['', 'http://', 'htp://', 'http:/', '/dns4/'])
      for (const read of readers) await assert.rejects(async () => read(`${before}ann:${password}@127.0.0.1:port`), isSilent)
    assert.throws(
      () => typedCid(`https://ann:${password}@gateway.example/file`),
      (error: Error) => !error.message.includes('hunter2')
    )
  }
})

test('a password with a character that ends the host is not taken for a port and a path', async () => {
  const readers = [
    async (address: string) => new FlotillaClient({ address }),
    async (address: string) => kuboLogin(address, {}),
    (address: string) => remotePins(address, undefined).next()
  ]
  for (const password of ['1/hunter2', '1?hunter2', '1#hunter2'])
    for (const read of readers)
      await assert.rejects(read(`http://localhost:${password}@127.0.0.1:1`), /^ClusterError: the password in the address has a character/)
})

test('a multiaddress with a login is refused', () => {
  assert.throws(() => socketAddressOf('/dns4/ann:hunter2@localhost/tcp/5001'), /^ClusterError: "\*\*\*@localhost\/tcp\/5001" is no address/)
})

test('a damaged file of a follower is not quoted', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-logins-'))
  await writeFile(join(folder.path, 'follow.json'), '{"kubo": hunter2@localhost", "follows": []}')
  await assert.rejects(
    readFollowConfig(folder.path),
    (error: Error) => /is not JSON/.test(error.message) && !error.message.includes('hunter2')
  )
})

test('commands and the configuration repeat no password', async () => {
  await using folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-logins-'))
  const address = 'http://ann:hunter2@127.0.0.1:1'
  const calls: readonly (readonly [string[], Record<string, string>?])[] = [
    [['id', '--host', 'ann:hunter2@127.0.0.1:1']],
    [['id', address]],
    [['add', `${address}x`, '--host', '127.0.0.1:1']],
    [['publish', 'books', '--address', address, '--host', '127.0.0.1:1']],
    [['init'], { CLUSTER_ETCD_ENDPOINTS: `http://127.0.0.1:1,${address}` }],
    [['init'], { CLUSTER_IPFSHTTP_NODEMULTIADDRESS: address }]
  ]
  for (const [words, variables] of calls) {
    const { code, out, err } = await start(words, { FLOTILLA_PATH: folder.path, ...variables })
    assert.notEqual(code, 0, err)
    assert.match(err, /\*\*\*@127\.0\.0\.1/)
    assert.doesNotMatch(out + err, /hunter2/)
  }
})

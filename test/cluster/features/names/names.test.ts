/** Names on three real peers, with both engines: what the model test does not generate. */
import assert from 'node:assert/strict'
import { after, afterEach, before, describe, test } from 'node:test'
import { inspect } from 'node:util'
import { verifiedRecord } from '../../../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../../../cluster/features/ipns/keys.ts'
import type { ClusterApi } from '../../../../src/api/cluster-api.ts'
import type { TokenOptions } from '../../../../src/api/customers.ts'
import { currentVersion, keepMax, type Name, newStagingId } from '../../../../src/api/names.ts'
import { ClusterError } from '../../../../src/errors.ts'
import { Secret } from '../../../../src/secret.ts'
import type { IpfsPath } from '../../../../src/types.ts'
import { ModelCluster, peerNumbers } from '../../../model/cluster.ts'
import { cidOf, fileOf } from '../../../model/node.ts'
import { broken, type File } from '../../../model/reference.ts'
import { inline } from '../../../support/cids.ts'
import { withoutEtcd } from '../../../support/etcd.ts'
import { until } from '../../../support/until.ts'

async function set(api: ClusterApi, label: string, file: File, options?: Parameters<ClusterApi['setName']>[2]): Promise<Name> {
  const { name } = (await Array.fromAsync(api.setName(label, cidOf(file), options))).at(-1) ?? {}
  assert.ok(name)
  return name
}

/** Such as `3:C* 2:B`, with a star at the current version. */
function history(name: Name | null): string {
  const mark = (number: number) => (number === name?.current ? '*' : '')
  const versions = name?.versions.map(
    one => `${one.number}:${fileOf(one.cid)}${mark(one.number)}${one.state === 'pinned' ? '' : `(${one.state})`}`
  )
  return versions?.join(' ') ?? 'none'
}

const keyFile = (key: SigningKey) => new Secret(key.export('protobuf'))

for (const engine of ['raft', 'etcd'] as const)
  describe(`on ${engine}`, { skip: engine === 'etcd' && withoutEtcd }, () => {
    let cluster: ModelCluster
    const peer = (number = 0) => cluster.peer(number)
    /** Every request, such as `A books version`. */
    const requests = async () => {
      await cluster.catchUp()
      const pins = await Array.fromAsync(peer().allocations())
      const all = (await Promise.all(pins.map(({ cid }) => peer().requests(cid)))).flat()
      return all.map(({ cid, name, id }) => `${fileOf(cid)} ${name} ${/^(version|staged)/.exec(id)?.[0] ?? 'plain'}`).sort()
    }
    const trash = async () => (await Array.fromAsync(peer().trash())).map(({ cid, name }) => `${fileOf(cid)} ${name}`).sort()
    const holder = async (name: string, options: TokenOptions) => {
      const caller = peer().access.holder((await peer().addToken(name, options)).token.reveal(), '')
      assert.ok(!(caller instanceof ClusterError))
      return caller.api
    }

    before(async () => {
      cluster = await ModelCluster.start(engine)
    })
    afterEach(async () => {
      await cluster.catchUp()
      assert.deepEqual(cluster.fatal, [])
      for (const { label } of await Array.fromAsync(peer().names({ withRemoved: true })))
        await peer().removeName(label, { forgetsKey: true })
      for (const { cid } of await Array.fromAsync(peer().allocations())) await peer().unpin(cid, { isAll: true })
      for (const { name } of await peer().tokens()) if (name !== 'timer') await peer().removeToken(name)
      await Array.fromAsync(peer().emptyTrash({ isAll: true }))
    })
    after(() => cluster[Symbol.asyncDispose]())

    test('deploys at once through all peers are all in the history, under one key, and the peers agree on the current one', async () => {
      const files = ['A', 'B', 'C'] as const
      const answers = await Promise.all(files.map((file, at) => set(peer(at), 'books', file)))
      await cluster.catchUp()
      const [name = null, ...others] = await Promise.all(peerNumbers.map(number => peer(number).name('books')))
      assert.deepEqual(others, [name, name])
      assert.deepEqual(name?.versions.map(({ cid }) => fileOf(cid)).sort(), files)
      assert.deepEqual([name?.current, name?.sequence], [3, 2])
      assert.deepEqual(new Set(answers.map(({ id }) => id)), new Set([name?.id]))
      assert.deepEqual(await requests(), ['A books version', 'B books version', 'C books version'])
    })

    test('of three names that claim a domain or a key at once, one gets it', async () => {
      for (const number of peerNumbers) await set(peer(), `site${number}`, 'A')
      for (const domain of ['a.example', 'b.example', 'c.example']) {
        const claims = await Promise.allSettled(peerNumbers.map(number => peer(number).changeName(`site${number}`, { domains: [domain] })))
        assert.deepEqual(claims.map(one => (one.status === 'fulfilled' ? 'ok' : one.reason.code)).sort(), ['ok', 'refused', 'refused'])
      }
      const key = keyFile(new SigningKey(SigningKey.newSeed()))
      const imports = await Promise.allSettled(peerNumbers.map(number => peer(number).importName(`key${number}`, key, { sequence: 1 })))
      assert.deepEqual(imports.map(one => (one.status === 'fulfilled' ? 'ok' : one.reason.code)).sort(), ['ok', 'refused', 'refused'])
    })

    test('a rollback beside an unpin of its version never leaves the current version unpinned', async () => {
      for (let round = 0; round < 8; round++) {
        await set(peer(), 'books', 'A')
        await set(peer(), 'books', 'B', { keep: 2 })
        await cluster.catchUp()
        const unpin = async () => {
          // The rollback begins with a read barrier, so these vary which of the two is first.
          for (let barrier = 0; barrier < round % 4; barrier++) await peer(2).name('books', { consistency: 'linearizable' })
          return peer(2).unpin(cidOf('A'), { isAll: true })
        }
        const ends = await Promise.allSettled([peer(1).rollBackName('books'), unpin()])
        assert.equal(ends.filter(({ status }) => status === 'fulfilled').length, 1, inspect(ends))
        assert.match(history(await peer().name('books', { consistency: 'linearizable' })), /^\d+:B \d+:A\*$|^\d+:B\* \d+:A\(unpinned\)$/)
        await peer().removeName('books')
      }
    })

    test('a set that fails, or whose caller stops reading, leaves no name, no request and nothing in the trash', async () => {
      await peer().pin(cidOf('B'), { name: 'mine' })
      await assert.rejects(set(peer(), 'books', broken), { code: 'pin_failed' })
      await assert.rejects(Array.fromAsync(peer().setName('books', `/ipfs/${cidOf('A')}/docs` as IpfsPath)), /leads to no content/)
      for await (const { copies } of peer().setName('books', cidOf('B'))) if (copies?.done) break
      assert.deepEqual([await peer().name('books'), await requests(), await trash()], [null, ['B mine plain'], []])
    })

    test('a staged upload leaves the ordinary request alone, goes to the holders of the current version, and is taken over', async () => {
      await set(peer(), 'books', 'A', { replicationMin: 1, replicationMax: 1 })
      const { allocations } = await peer().allocation(cidOf('A'))
      await peer().pin(cidOf('D'), { name: 'mine' })
      // A peer places a staged upload by its own copy of the name, without a read barrier.
      await cluster.catchUp()
      const staging = { label: 'books', id: newStagingId() }
      const elsewhere = peerNumbers.map(peer).find(({ peerId }) => !allocations.includes(peerId))
      for (const file of ['B', 'C', 'D'] as const) await elsewhere?.pin(cidOf(file), { staging, isUploaded: true })
      await cluster.catchUp()
      for (const file of ['B', 'C'] as const) assert.deepEqual((await peer().allocation(cidOf(file))).allocations, allocations)
      await set(peer(), 'books', 'D', { staging: staging.id })
      await assert.rejects(set(peer(), 'books', 'C', { staging: staging.id, keep: 0 }), { code: 'invalid' })
      const kept = ['D books version', 'D mine plain']
      assert.deepEqual(await requests(), ['A books version', 'B books staged', ...kept])
      await cluster.advance(2)
      await until('the abandoned upload has expired', async () => (await Array.fromAsync(peer().allocations())).length === 2)
      assert.deepEqual([await requests(), await trash()], [['A books version', ...kept], []])
    })

    test('a customer at its quota can deploy if an old version goes, and never learns the operator or the names of others', async () => {
      const ann = await holder('ann', { prefix: 'ann/', pinsMax: 2 })
      const other = await set(peer(), 'books', 'D', { domains: ['books.example'] })
      await set(peer(), 'ann/site', 'A', { keep: 2, author: { name: 'root', address: '' }, domains: ['ann.example'] })
      for (const file of ['B', 'C', 'A'] as const) await set(ann, 'site', file, { domains: ['ANN.example.'] })
      assert.equal(history(await ann.name('site')), '4:A* 3:C')
      await assert.rejects(set(ann, 'second', 'B'), /allows 2 pins/)
      await assert.rejects(ann.checkName('site', { domains: ['books.example'] }), { code: 'unauthorized' })
      assert.equal(await ann.name(other.id ?? ''), null)
      for (const call of [ann.exportName, ann.rollBackName, ann.removeName])
        await assert.rejects(call(other.id ?? ''), /there is no name "k51/)
      await assert.rejects(set(ann, other.id ?? '', 'A'), /there is no name/)
      await assert.rejects(ann.importName('copy', await peer().exportName('books')), {
        message: 'this key already belongs to another name'
      })
      assert.doesNotMatch(JSON.stringify(await Array.fromAsync(ann.names())), /\b(root|books)\b/)
    })

    test('a token that may only pin neither binds domains nor gets keys, whatever it claims', async () => {
      const ci = await holder('ci', { may: 'pin' })
      await set(ci, 'books', 'A')
      const may = 'administer'
      await assert.rejects(ci.changeName('books', { domains: ['books.example'], may }), { code: 'unauthorized' })
      await assert.rejects(ci.exportName('books', { may }), { code: 'unauthorized' })
      await assert.rejects(ci.removeName('books', { forgetsKey: true, may }), { code: 'unauthorized' })
      assert.throws(() => ci.trackName('mirror', '/ipns/books.example' as IpfsPath), { code: 'unauthorized' })
    })

    test('an imported key goes on at its sequence number, survives a removal and a restart, and is in no event, list or export', async () => {
      const key = new SigningKey(SigningKey.newSeed())
      await peer().importName('books', keyFile(key), { sequence: 5_000 })
      await assert.rejects(set(peer(), 'books', 'A', { sequence: 5_000 }), /is at sequence number 5000/)
      assert.equal((await set(peer(1), key.ipnsName, 'A', { domains: ['books.example'] })).sequence, 5_001)
      await peer().removeName('books')
      await assert.rejects(
        peer().importName('books', keyFile(new SigningKey(SigningKey.newSeed()))),
        /key of the removed name books is kept.*"flotilla name rm" with --delete-key/
      )
      await cluster.restart(2)
      const name = await set(peer(2), 'books', 'B', { ttlMs: 5_000 })
      assert.deepEqual([name.id, name.sequence, history(name), name.domains], [key.ipnsName, 5_002, '2:B*', []])
      assert.deepEqual((await peer().exportName('books')).reveal(), key.export('protobuf'))
      const { value, ttlMs, sequence } = verifiedRecord(key.ipnsName, peer(2).content.ownName(key.ipnsName)?.record?.bytes ?? Buffer.of())
      assert.deepEqual([value, ttlMs, sequence], [`/ipfs/${cidOf('B')}`, 5_000, 5_002])
      const lists = [peer().names({ withRemoved: true }), peer().events(), (await peer().exportState()).pins]
      const text = JSON.stringify(await Promise.all(lists.map(list => Array.fromAsync<unknown>(list))))
      for (const event of [
        'was imported as the name books',
        'the name books was removed; its key is kept',
        'the key of the name books was exported'
      ])
        assert.ok(text.includes(event), event)
      const secret = Buffer.from(key.secret)
      for (const form of ['"key"', secret.toString('hex'), secret.toString('base64'), secret.join()]) assert.ok(!text.includes(form))
    })

    test('the current version can be neither unpinned nor edited, and an unpin removes only the request of its caller', async () => {
      await peer().pin(cidOf('A'), { name: 'mine' })
      await set(peer(), 'books', 'A')
      const request = (await peer().requests(cidOf('A'))).at(-1)?.id
      await assert.rejects(peer().unpin(cidOf('A'), { isAll: true }), /current version of the name books/)
      await assert.rejects(peer().pin(cidOf('A'), { request, expireInMs: 1_000 }), /belongs to a name/)
      await peer().unpin(cidOf('A'))
      await assert.rejects(peer().unpin(cidOf('A')), /nothing was removed/)
      assert.deepEqual([await requests(), await trash()], [['A books version'], ['A mine']])
    })

    test('health names a name whose current version was taken down, also after a restart, until it is rolled back', async () => {
      const problemAt = async (number: number) => (await peer(number).overview()).problems.find(text => text.includes('the name books'))
      await set(peer(), 'books', 'A')
      await set(peer(), 'books', 'D')
      assert.equal(await problemAt(0), undefined)
      await peer().deny(cidOf('D'), { reason: 'a complaint' })
      await until('a peer has the problem', () => problemAt(0))
      await cluster.restart(2)
      await until('a restarted peer has it', () => problemAt(2))
      assert.equal(history(await peer().name('books')), '2:D*(denied) 1:A')
      await peer().rollBackName('books')
      assert.equal(await problemAt(0), undefined)
      await assert.rejects(peer().rollBackName('books', { to: 2 }), /was taken down/)
      await peer().removeDenyRule(cidOf('D'))
    })

    test('a tracked name has no key, and takes no version from a caller', async () => {
      const name = await peer().trackName('mirror', '/ipns/Books.Example./docs/' as IpfsPath, { bytesMax: 1_000 })
      assert.deepEqual([name.id, name.tracking], [null, { source: '/ipns/books.example/docs', bytesMax: 1_000 }])
      await assert.rejects(set(peer(), 'mirror', 'A'), /takes its versions from/)
      await assert.rejects(peer().exportName('mirror'), /has no key/)
      await set(peer(), 'books', 'A')
      await assert.rejects(peer().trackName('books', '/ipns/books.example' as IpfsPath), /has a key of its own/)
    })

    test('pins, takedowns and other names resolve a name from the agreed state', async () => {
      const { id } = await set(peer(), 'staging', 'A')
      await set(peer(), 'staging', 'B')
      const path = `/ipns/${id}` as IpfsPath
      await Array.fromAsync(peer().setName('books', path))
      assert.equal(history(await peer().name('books')), '1:B*')
      assert.deepEqual([await peer().resolve(path), (await peer().pin(path)).cid], [cidOf('B'), cidOf('B')])
    })

    test('a token gets no key under a longer prefix, changes no tracked name, and is made with a warning about existing names', async () => {
      const [outer, inner] = [await holder('acme', { prefix: 'acme' }), await holder('acme2', { prefix: 'acme/2/' })]
      const { id } = await set(inner, 'site', 'A')
      for (const given of ['acme/2/site', id ?? '']) {
        await assert.rejects(outer.exportName(given), { code: 'unauthorized' })
        await assert.rejects(outer.removeName(given, { forgetsKey: true }), { code: 'unauthorized' })
      }
      await inner.exportName('site')
      await peer().trackName('acme/2/mirror', '/ipns/books.example' as IpfsPath)
      await assert.rejects(inner.changeName('mirror', { keep: 50 }), /only an administrator can change the tracked name/)
      await set(peer(), 'books', 'B')
      await peer().removeName('books')
      assert.match((await peer().addToken('book', { prefix: 'book' })).warnings?.join() ?? '', /covers existing names: books\./)
    })

    test('the request of a dropped version that comes back from the trash can be edited', async () => {
      await set(peer(), 'books', 'A')
      await set(peer(), 'books', 'B', { keep: 1 })
      await Array.fromAsync(peer().restoreTrash())
      const request = (await peer().requests(cidOf('A')))[0]?.id
      await peer().pin(cidOf('A'), { request, name: 'archive' })
      assert.deepEqual(await requests(), ['A archive version', 'B books version'])
    })

    test('a set is pinned with its own settings: copies go back to the default, and a lower keep makes room under a quota', async () => {
      const copiesOf = async (file: File) => (await peer().requests(cidOf(file))).map(one => [one.replicationMin, one.replicationMax])
      await peer().pin(cidOf('D'))
      await set(peer(), 'books', 'A', { replicationMin: 3, replicationMax: 3 })
      const staging = { label: 'books', id: newStagingId() }
      await peer().pin(cidOf('B'), { staging })
      await set(peer(), 'books', 'B', { replicationMin: 0, replicationMax: 0, staging: staging.id })
      assert.notDeepEqual(await copiesOf('A'), await copiesOf('D'))
      assert.deepEqual(await copiesOf('B'), await copiesOf('D'))
      const ann = await holder('ann', { prefix: 'ann/', pinsMax: 2 })
      for (const file of ['A', 'B'] as const) await set(ann, 'site', file)
      assert.equal(history(await set(ann, 'site', 'C', { keep: 1 })), '3:C*')
    })

    test('a restored name has its domains, history and current version, but no domain that was taken meanwhile', async () => {
      await set(peer(), 'books', 'A', { domains: ['books.example', 'taken.example'], message: 'first' })
      for (const file of ['B', 'A'] as const) await set(peer(), 'books', file)
      const was = await peer().rollBackName('books', { to: 1 })
      assert.equal((await peer().removeName('books')).isRestorable, true)
      assert.equal(peer().content.ownName('books.example'), undefined)
      await set(peer(), 'other', 'C', { domains: ['taken.example'] })
      const { name, warnings } = await peer(1).restoreName('books')
      assert.deepEqual([name.id, name.versions, name.current, name.domains], [was.id, was.versions, 1, ['books.example']])
      assert.deepEqual(warnings, ['the domain taken.example stays with the name that has taken it meanwhile'])
      const { value, sequence } = verifiedRecord(was.id ?? '', peer(1).content.ownName(was.id ?? '')?.record?.bytes ?? Buffer.of())
      assert.deepEqual([value, sequence], [`/ipfs/${cidOf('A')}`, (was.sequence ?? 0) + 1])
      await assert.rejects(peer().restoreName('books'), /is not removed/)
      assert.deepEqual(await trash(), [])
    })

    test('a customer restores within its quota, the current version first, and not what an administrator has removed', async () => {
      const [ann, bob] = [await holder('ann', { prefix: 'ann/' }), await holder('bob', { prefix: 'bob/' })]
      for (const file of ['A', 'B'] as const) await set(peer(), 'ann/shop', file, { domains: ['shop.example'] })
      const { id } = await ann.removeName('shop')
      await assert.rejects(bob.restoreName(id ?? ''), /there is no name/)
      await peer().changeToken('ann', { pinsMax: 1 })
      const { name, warnings } = await ann.restoreName('shop')
      assert.deepEqual([history(name), name.domains], ['2:B* 1:A(unpinned)', ['shop.example']])
      assert.match(warnings.join(), /^version 1 of the name ann\/shop is not pinned: the token ann/)
      await Array.fromAsync(peer().removeCustomer('ann'))
      const successor = await holder('anna', { prefix: 'ann/' })
      await Array.fromAsync(successor.restoreTrash())
      await assert.rejects(successor.restoreName('shop'), /only an administrator can restore it/)
      assert.equal(history((await peer().restoreName('ann/shop')).name), '2:B* 1:A')
    })

    test('a name whose current version was purged comes back with its domains, and serves no other version unasked', async () => {
      for (const file of ['A', 'B'] as const) await set(peer(), 'books', file, { domains: ['books.example'] })
      await peer().removeName('books')
      await Array.fromAsync(peer().emptyTrash({ cids: [cidOf('B')] }))
      const { name, warnings } = await peer().restoreName('books')
      assert.deepEqual([history(name), name.domains, name.validUntil, warnings.length], ['2:B(unpinned) 1:A', ['books.example'], null, 1])
      assert.match((await (await holder('book', { prefix: 'book' })).overview()).problems.join(), /the name books is no longer pinned/)
      assert.equal(history(await peer().rollBackName('books', { to: 1 })), '2:B(unpinned) 1:A*')
    })

    test('the most versions that a name can keep go into the trash in one step, and come back', async () => {
      for (let number = 0; number <= keepMax; number++)
        await Array.fromAsync(peer().setName('books', inline(`version ${number + 1}`), { keep: keepMax, message: 'm'.repeat(200) }))
      const name = await peer().rollBackName('books', { to: 2 })
      assert.deepEqual(
        [name.versions.length, currentVersion(name)?.cid, (await requests()).length],
        [keepMax, inline('version 2'), keepMax]
      )
      await peer().removeName('books')
      assert.deepEqual([await requests(), (await trash()).length], [[], keepMax + 1])
      const restored = await peer().restoreName('books')
      assert.deepEqual([restored.name.current, restored.name.versions[0]?.number, restored.warnings], [2, keepMax + 1, []])
    })
  })

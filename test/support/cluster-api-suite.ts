/**
 * Tests for every implementation of `ClusterApi`: the peer, and the typed client over HTTP. They use only the interface. `open` provides a
 * new cluster, and CIDs of content that every Kubo can pin at once.
 */
import assert from 'node:assert/strict'
import { after, suite, test } from 'node:test'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import type { AgreedPin } from '../../src/api/core.ts'
import { PinCursor } from '../../src/api/pin-page.ts'
import { isFault } from '../../src/errors.ts'
import { parseCid } from '../../src/text/codec.ts'
import type { Cid, IpfsPath, Pin, SecretStatus } from '../../src/types.ts'
import { collect, streamOf } from './stream.ts'

interface Subject extends AsyncDisposable {
  readonly api: ClusterApi
  /** Returns another CID at each call, whose content is available. */
  nextCid(): Promise<Cid>
}

/** A CID that is never pinned. */
const unpinned = parseCid('bafkreigh2akiscaildcqabsyg3dfr6chu3fgpregiymsck7e7aqa4s52zy')

async function customer(api: ClusterApi, name: string): Promise<AsyncDisposable> {
  await api.addToken(name, { prefix: `${name}/` })
  return { [Symbol.asyncDispose]: async () => void (await api.removeToken(name)) }
}

/** One subject for all tests of a suite, which is emptied after each, and closed at the end of the file. */
export function sharedSubject(open: () => Promise<Subject>): () => Promise<Subject> {
  let opened: Promise<Subject> | undefined
  after(async () => (await opened)?.[Symbol.asyncDispose]())
  return async () => {
    opened ??= open()
    const { api, nextCid } = await opened
    const empty = async () => {
      for (const { cid } of await collect(api.allocations())) await api.unpin(cid, { isAll: true })
      for (const { id, state } of await api.invitations()) if (state === 'open') await api.revokeInvitation(id)
    }
    return { api, nextCid, [Symbol.asyncDispose]: empty }
  }
}

export function clusterApiSuite(name: string, open: () => Promise<Subject>, { skip = false }: { skip?: string | false } = {}): void {
  suite(`${name} keeps the promises of ClusterApi`, { skip }, () => {
    test('the peer that answers describes itself as a member', async () => {
      await using subject = await open()
      const info = await subject.api.id()
      assert.equal(info.error, '')
      assert.ok(info.clusterPeers.includes(info.id))
      assert.match(await subject.api.version(), /^\d+\.\d+\.\d+/)
    })

    test('every member is listed once', async () => {
      await using subject = await open()
      const { clusterPeers } = await subject.api.id()
      const peers = await collect(subject.api.peers())
      assert.deepEqual(peers.map(peer => peer.id).sort(), [...clusterPeers].sort())
    })

    test('members that are reached name those that they are connected to', async () => {
      await using subject = await open()
      const { id } = await subject.api.id()
      const reached = (await collect(subject.api.peers())).filter(({ error }) => error === '')
      const others = reached.map(peer => peer.id).filter(peer => peer !== id)
      for (const peer of reached) {
        const linked = peer.links?.peers.toSorted()
        if (peer.id === id) assert.deepEqual(linked, others.toSorted())
        else assert.ok(linked?.includes(id))
      }
    })

    test('an invitation is listed, without its token, until it is revoked', async () => {
      await using subject = await open()
      const { id: peer } = await subject.api.id()
      const { token, ...listed } = await subject.api.invite({ forMs: 60_000 })
      assert.equal(token.reveal().length, 32)
      assert.deepEqual([listed.expireAt - listed.createdAt, listed.peer, listed.madeBy], [60_000, null, peer])
      assert.deepEqual(await subject.api.invitations(), [listed])
      await subject.api.revokeInvitation(listed.id)
      assert.deepEqual(await subject.api.invitations(), [])
      await assert.rejects(subject.api.revokeInvitation(listed.id), error => isFault(error, 'refused'))
    })

    test('a token is listed, without its secret, until it is removed', async () => {
      await using subject = await open()
      const { token, ...made } = await subject.api.addToken('site', { may: 'pin', prefix: 'site/', forMs: 3_600_000, pinsMax: 5 })
      assert.match(token.reveal(), /^flotilla_/)
      assert.deepEqual(
        [made.name, made.prefix, made.pinsMax, made.pins, Number(made.expireAt) - made.createdAt],
        ['site', 'site/', 5, 0, 3_600_000]
      )
      assert.deepEqual(await subject.api.tokens(), [made])
      assert.deepEqual(await subject.api.removeToken('site'), { unconfirmed: [] })
      assert.deepEqual(await subject.api.tokens(), [])
      await assert.rejects(subject.api.removeToken('site'), error => isFault(error, 'refused'))
    })

    test('a published pinset is listed until it is ended', async () => {
      await using subject = await open()
      const made = await subject.api.publish('books', { prefix: 'books/', metadata: { owner: 'ann' }, addresses: ['https://a.example'] })
      assert.match(made.link, /^k51[0-9a-z]{59}@https:\/\/a\.example$/)
      assert.deepEqual([made.prefix, made.metadata, made.hasNames, made.copies.followers], ['books/', { owner: 'ann' }, false, 0])
      const [listed] = await subject.api.publications()
      assert.deepEqual([listed?.name, listed?.link], ['books', made.link])
      await assert.rejects(subject.api.publish('../books'), error => isFault(error, 'invalid'))
      await subject.api.unpublish('books')
      assert.deepEqual(await subject.api.publications(), [])
      await assert.rejects(subject.api.unpublish('books'), error => isFault(error, 'refused'))
    })

    test('the secret is replaced, and the old one is invalidated on request', async () => {
      await using subject = await open()
      const { clusterPeers } = await subject.api.id()
      const known = ({ isReplacing, peers }: SecretStatus) => [
        isReplacing,
        peers.map(({ id }) => id).toSorted(),
        peers.map(({ knows }) => knows)
      ]
      const all = (knows: string) => clusterPeers.map(() => knows)
      const both = [true, clusterPeers.toSorted(), all('new_and_old')]
      assert.deepEqual(known(await subject.api.replaceSecret({ keepOld: true })), both)
      assert.deepEqual(known(await subject.api.secretStatus()), both)
      assert.deepEqual(known(await subject.api.endOldSecret()), [false, clusterPeers.toSorted(), all('new')])
    })

    test('every requested repository is reported once, and no other', async () => {
      await using subject = await open()
      const { id, clusterPeers } = await subject.api.id()
      const asked = async (which: 'all' | 'local' | 'others') => {
        const sizes = await collect(subject.api.repositories({ which }))
        assert.ok(sizes.every(({ maxBytes, error }) => maxBytes > 0n === (error === '')))
        return sizes.map(({ peer }) => peer).toSorted()
      }
      assert.deepEqual(await asked('all'), [...clusterPeers].sort())
      assert.deepEqual(await asked('local'), [id])
      assert.deepEqual(await asked('others'), [...clusterPeers].filter(peer => peer !== id).sort())
    })

    test('collected blocks are reported by the requested peers, and include nothing that is pinned', async () => {
      await using subject = await open()
      const { id } = await subject.api.id()
      const cid = await subject.nextCid()
      await subject.api.pin(cid)
      const items = await collect(subject.api.collectGarbage({ which: 'local' }))
      assert.ok(items.every(item => item.peer === id && item.cid !== cid))
    })

    test('a pin comes back with what was asked for, and is agreed', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      const expireAt = Date.now() + 3_600_000
      const asked = { name: 'a & b / ü', metadata: { k: 'v', 'two words': 'x=y' }, replicationMin: 1, replicationMax: 1, expireAt }
      const pin = await subject.api.pin(cid, asked)
      const { name, metadata, replicationMin, replicationMax } = pin
      assert.deepEqual({ name, metadata, replicationMin, replicationMax, expireAt: pin.expireAt }, asked)
      assert.equal(pin.cid, cid)
      assert.equal(pin.allocations.length, 1)
      assert.deepEqual(await subject.api.allocation(cid), itself(pin))
    })

    test('a direct pin is direct', async () => {
      await using subject = await open()
      const pin = await subject.api.pin(await subject.nextCid(), { mode: 'direct' })
      assert.deepEqual([pin.mode, pin.maxDepth], ['direct', 0])
    })

    test('the path of a CID is the CID', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      const pin = await subject.api.pin(`/ipfs/${cid}` as IpfsPath)
      assert.equal(pin.cid, cid)
    })

    // Evidence for: A pin or unpin can be repeated
    test('pinning again replaces the options', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      await subject.api.pin(cid, { name: 'first', metadata: { a: '1' } })
      await subject.api.pin(cid, { name: 'second' })
      const { name, metadata } = await subject.api.allocation(cid)
      assert.deepEqual({ name, metadata }, { name: 'second', metadata: {} })
    })

    // Evidence for: A pin or unpin can be repeated
    test('unpinning gives back the pin; a second time it is not pinned', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      const pin = await subject.api.pin(cid)
      assert.deepEqual(await subject.api.unpin(cid), itself(pin))
      await assert.rejects(subject.api.unpin(cid), error => isFault(error, 'not_pinned') && error.fault.cid === cid)
      await assert.rejects(subject.api.allocation(cid), error => isFault(error, 'not_pinned'))
    })

    test('a pin that was renewed meanwhile is not unpinned for the one before', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      const first = await subject.api.pin(cid, { name: 'first' })
      const second = await subject.api.pin(cid, { name: 'second' })
      await assert.rejects(subject.api.unpin(cid, { version: first.version }), error => isFault(error, 'conflict'))
      assert.deepEqual(await subject.api.unpin(cid, { version: second.version }), itself(second))
    })

    test('a request is changed and removed alone, by its id or by its owner', async () => {
      await using subject = await open()
      const { api } = subject
      await using _alice = await customer(api, 'alice')
      await using _bob = await customer(api, 'bob')
      const cid = await subject.nextCid()
      await api.pin(cid, { name: 'site' })
      for (const owner of ['alice', 'bob'])
        await collect(api.changePins(streamOf([{ cid, options: { name: 'logo', metadata: { of: owner } } }]), { owner }))
      const shown = async () => (await api.requests(cid)).map(({ owner, name, metadata }) => `${name} ${owner} ${metadata.of}`).sort()
      assert.deepEqual(await shown(), ['alice/logo alice alice', 'bob/logo bob bob', 'site  undefined'])
      const { id: request = '' } = (await api.requests(cid)).find(({ owner }) => owner === 'alice') ?? {}

      await api.pin(cid, { request, name: 'alice/icon' })
      assert.equal((await api.unpin(cid, { owner: 'bob' })).name, 'bob/logo')
      assert.deepEqual(await shown(), ['alice/icon alice alice', 'site  undefined'])
      await assert.rejects(api.unpin(cid, { owner: 'bob' }), error => isFault(error, 'not_pinned'))
      await assert.rejects(api.unpin(cid, { owner: 'nobody' }), error => isFault(error, 'refused'))
      await assert.rejects(api.unpin(cid, { request: 'none' }), error => isFault(error, 'not_pinned'))
      await assert.rejects(api.unpin(cid, { request, version: 0 }), error => isFault(error, 'conflict'))
      await collect(api.changePins(streamOf([{ cid, options: null, request: 'base' }])))
      assert.deepEqual(await shown(), ['alice/icon alice alice'])
      await api.unpin(cid, { request })
      await assert.rejects(api.requests(cid), error => isFault(error, 'not_pinned'))
    })

    test('removed requests are in the trash until they are restored as they were, or purged', async () => {
      await using subject = await open()
      const { api } = subject
      const cids = [await subject.nextCid(), await subject.nextCid()] as const
      for (const cid of cids) await api.pin(cid, { name: `trashed/${cid}`, metadata: { a: 'b' }, expireAt: Date.now() + 3_600_000 })
      const before = await api.requests(cids[0])
      for (const cid of cids) await api.unpin(cid)
      const listed = await collect(api.trash({ cids }))
      assert.deepEqual(listed.map(({ cid }) => cid).sort(), cids.toSorted())
      assert.deepEqual(await collect(api.trash({ cids, limit: 1 })), listed.slice(0, 1))
      assert.deepEqual(await collect(api.trash({ namePrefix: 'trashed/', cursor: listed[0]?.entry })), listed.slice(1))
      for (const filter of [{ cids: [] }, { entries: [] }, { cids, removedBy: 'nobody' }, { cids, until: 1_000 }]) {
        assert.deepEqual(await collect(api.trash(filter)), [])
        assert.deepEqual(await collect(api.restoreTrash(filter)), [])
        assert.deepEqual(await collect(api.emptyTrash(filter)), [0])
      }

      const request = listed.find(({ cid }) => cid === cids[0]) ?? assert.fail()
      const outcomes = await collect(api.restoreTrash({ entries: [request.entry], removedBy: '', since: request.removedAt }))
      assert.deepEqual(
        outcomes.map(({ request, result }) => ({ request, result })),
        [{ request, result: 'restored' }]
      )
      assert.deepEqual(await api.requests(cids[0]), before)
      assert.equal((await collect(api.emptyTrash({ cids }))).at(-1), 1)
      assert.deepEqual(await collect(api.trash({ cids })), [])
    })

    test('an impossible pin is refused before anything is agreed', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      const refusals = [
        [{ replicationMin: 3, replicationMax: 2 }, 'invalid'],
        [{ expireAt: Date.now() - 60_000 }, 'invalid'],
        [{ replicationMin: 1_000, replicationMax: 1_000 }, 'not_enough_peers']
      ] as const
      for (const [options, code] of refusals) {
        await assert.rejects(subject.api.pin(cid, options), error => isFault(error, code), code)
      }
      await assert.rejects(subject.api.allocation(cid), error => isFault(error, 'not_pinned'))
    })

    test('all agreed pins are listed, by type', async () => {
      await using subject = await open()
      assert.deepEqual(await collect(subject.api.allocations()), [])
      const cids = [await subject.nextCid(), await subject.nextCid(), await subject.nextCid()]
      for (const cid of cids) await subject.api.pin(cid)
      const listed = await collect(subject.api.allocations({ types: ['pin'] }))
      assert.deepEqual(listed.map(pin => pin.cid).sort(), cids.sort())
      assert.deepEqual(await collect(subject.api.allocations({ types: ['shard-pin'] })), [])
    })

    test('pages have all agreed pins, with what a list shows of them', async () => {
      await using subject = await open()
      assert.deepEqual(await collect(subject.api.pinPages()), [])
      const [first, second] = [await subject.nextCid(), await subject.nextCid()]
      await subject.api.pin(first, { name: 'ü <&>' })
      await subject.api.pin(second, { mode: 'direct' })
      const shown: (readonly [Cid, boolean, boolean, string])[] = []
      for await (const page of subject.api.pinPages({ consistency: 'linearizable' })) {
        for (const cursor = new PinCursor(page); cursor.next();) {
          shown.push([cursor.cid, cursor.isDirect, cursor.isPlain, cursor.name])
        }
      }
      const order = ([one]: readonly [Cid, ...unknown[]], [other]: readonly [Cid, ...unknown[]]) => (one < other ? -1 : 1)
      const expected = [[first, false, true, 'ü <&>'] as const, [second, true, true, ''] as const]
      assert.deepEqual(shown.toSorted(order), expected.toSorted(order))
    })

    // Evidence for: A peer lists every change that it has acknowledged
    test('a linearizable read has what was agreed before it', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      const pin = await subject.api.pin(cid)
      const fresh = { consistency: 'linearizable' } as const
      assert.deepEqual(await subject.api.allocation(cid, fresh), itself(pin))
      assert.deepEqual(
        (await collect(subject.api.allocations(fresh))).map(({ cid }) => cid),
        [cid]
      )
      assert.equal((await subject.api.status(cid, fresh)).cid, cid)
      assert.deepEqual(
        (await collect(subject.api.statuses(fresh))).map(({ cid }) => cid),
        [cid]
      )
    })

    test('what is exported can be imported again, and changes nothing then', async () => {
      await using subject = await open()
      const cids = [await subject.nextCid(), await subject.nextCid()].sort()
      for (const cid of cids) await subject.api.pin(cid, { name: `of ${cid}`, metadata: { k: 'v' } })
      const { index, pins } = await subject.api.exportState({ consistency: 'linearizable' })
      assert.ok(index > 0)
      const exported = await collect(pins)
      assert.deepEqual(
        exported.map(({ cid, name }) => [cid, name]).sort(),
        cids.map(cid => [cid, `of ${cid}`])
      )
      const again = (await collect(subject.api.importPins(streamOf(exported)))).at(-1)
      assert.deepEqual(again, { pins: 2, added: 0, replaced: 0, unchanged: 2, done: true })
    })

    test('an import adds and replaces, or keeps what is there', async () => {
      await using subject = await open()
      const [known, fresh] = [await subject.api.pin(await subject.nextCid(), { name: 'before' }), await subject.nextCid()] as const
      const given = [
        { ...known, name: 'after' },
        { ...known, cid: fresh, name: 'fresh' }
      ]
      const kept = (await collect(subject.api.importPins(streamOf(given), { existing: 'keep' }))).at(-1)
      assert.deepEqual(kept, { pins: 2, added: 1, replaced: 0, unchanged: 1, done: true })
      assert.equal((await subject.api.allocation(known.cid)).name, 'before')
      assert.equal((await subject.api.allocation(fresh)).name, 'fresh')
      const replaced = (await collect(subject.api.importPins(streamOf(given)))).at(-1)
      assert.deepEqual(replaced, { pins: 2, added: 0, replaced: 1, unchanged: 1, done: true })
      assert.equal((await subject.api.allocation(known.cid)).name, 'after')
    })

    test('a dry run reports what an import would do, and changes nothing', async () => {
      await using subject = await open()
      const known = await subject.api.pin(await subject.nextCid(), { name: 'before' })
      const { cid } = await subject.api.pin(await subject.nextCid())
      const same = await subject.api.allocation(cid)
      const fresh = await subject.nextCid()
      const given = [
        { ...known, name: 'after' },
        same,
        { ...known, cid: fresh },
        { ...known, cid: await subject.nextCid(), expireAt: 1_000 }
      ]
      const tried = (await collect(subject.api.importPins(streamOf(given), { isTrial: true }))).at(-1)
      assert.equal((await subject.api.allocation(known.cid)).name, 'before')
      await assert.rejects(subject.api.allocation(fresh), error => isFault(error, 'not_pinned'))
      assert.deepEqual((await collect(subject.api.importPins(streamOf(given)))).at(-1), tried)
      assert.deepEqual([tried?.added, tried?.replaced, tried?.unchanged, tried?.expired], [1, 1, 1, 1])
    })

    test('an import leaves out expired pins, and shortens an existing pin only with replace-all', async () => {
      await using subject = await open()
      const [soon, late] = [Date.now() + 3_600_000, Date.now() + 7_200_000]
      const { cid } = await subject.api.pin(await subject.nextCid(), { expireAt: late })
      const known = await subject.api.allocation(cid)
      const over = [await subject.nextCid(), await subject.nextCid(), await subject.nextCid(), await subject.nextCid()]
      const given = [{ ...known, expireAt: soon }, ...over.map(cid => ({ ...known, cid, expireAt: 1_000 }))]
      const last = (await collect(subject.api.importPins(streamOf(given)))).at(-1)
      const leftOut = { expired: 4, expiredFirst: over.slice(0, 3) }
      assert.deepEqual(last, { pins: 1, added: 0, replaced: 0, unchanged: 1, ...leftOut, done: true })
      assert.equal((await subject.api.allocation(known.cid)).expireAt, late)
      await collect(subject.api.importPins(streamOf(given), { existing: 'replace-all' }))
      assert.equal((await subject.api.allocation(known.cid)).expireAt, soon)
    })

    test('follow ends with done, and the pin is then pinned', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      await subject.api.pin(cid)
      const last = (await collect(subject.api.follow(cid, { until: 'all' }))).at(-1)
      assert.ok(last?.done)
      assert.ok(last.pinned >= last.wanted)
      const pinned = await subject.api.status(cid)
      assert.ok([...pinned.peers.values()].some(peer => peer.status === 'pinned'))
    })

    test('follow refuses a CID that is not pinned', async () => {
      await using subject = await open()
      await assert.rejects(collect(subject.api.follow(unpinned)), error => isFault(error, 'not_pinned') && error.fault.cid === unpinned)
    })

    test('of an unknown CID every peer says unpinned', async () => {
      await using subject = await open()
      const status = await subject.api.status(unpinned)
      assert.ok(status.peers.size > 0)
      assert.ok([...status.peers.values()].every(peer => peer.status === 'unpinned'))
    })

    test('recover reports what the peers hold, and refuses a CID that is not pinned', async () => {
      await using subject = await open()
      const cid = await subject.nextCid()
      await subject.api.pin(cid)
      await collect(subject.api.follow(cid))
      const { peers } = await subject.api.recover(cid)
      assert.ok([...peers.values()].some(({ status }) => status === 'pinned'))
      assert.equal((await subject.api.recover(cid, { local: true })).peers.size, 1)
      assert.deepEqual(await collect(subject.api.recoverAll()), [])
      await assert.rejects(subject.api.recover(unpinned), error => isFault(error, 'not_pinned') && error.fault.cid === unpinned)
    })

    test('a local status asks only the peer that answers', async () => {
      await using subject = await open()
      const { id } = await subject.api.id()
      const cid = await subject.nextCid()
      await subject.api.pin(cid)
      assert.deepEqual([...(await subject.api.status(cid, { local: true })).peers.keys()], [id])
    })

    test('statuses are filtered by peer, or named by CID', async () => {
      await using subject = await open()
      const cids = [await subject.nextCid(), await subject.nextCid()] as const
      for (const cid of cids) {
        await subject.api.pin(cid)
        await collect(subject.api.follow(cid, { until: 'all' }))
      }
      const pinned = await collect(subject.api.statuses({ filter: ['pinned'] }))
      assert.deepEqual(pinned.map(one => one.cid).sort(), [...cids].sort())
      assert.deepEqual(await collect(subject.api.statuses({ filter: ['pin_error'] })), [])
      const named = await collect(subject.api.statuses({ cids: [cids[1]] }))
      assert.deepEqual(
        named.map(one => one.cid),
        [cids[1]]
      )
    })

    test('an abort rejects with its own reason', async () => {
      await using subject = await open()
      const reason = new Error('changed my mind')
      const signal = AbortSignal.abort(reason)
      const cid = await subject.nextCid()
      await assert.rejects(subject.api.pin(cid, { signal }), error => error === reason)
      await assert.rejects(collect(subject.api.allocations({ signal })), error => error === reason)
    })

    test('the overview counts the pins and names the answering peer', async () => {
      await using subject = await open()
      await subject.api.pin(await subject.nextCid())
      const overview = await subject.api.overview()
      assert.equal(overview.answeredBy, (await subject.api.id()).id)
      assert.equal(overview.pins, 1)
      assert.ok(overview.peers.some(peer => peer.id === overview.answeredBy))
    })
  })
}

/** The pin without the one that it replaced. */
function itself({ replaced, ...pin }: AgreedPin): Pin {
  return pin
}

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { signName } from '../../../../cluster/features/ipns/ipns-record.ts'
import { SigningKey } from '../../../../cluster/features/ipns/keys.ts'
import { withOwnNames } from '../../../../cluster/features/names/name-paths.ts'
import { type AgreedName, nameTable } from '../../../../cluster/features/names/name-table.ts'
import { OwnNames } from '../../../../cluster/features/names/own-names.ts'
import { KuboNames } from '../../../../cluster/kubo/kubo-names.ts'
import { OwnNameMatcher } from '../../../../proxy/kubo/commands/own-names.ts'
import type { Cid, IpfsPath } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { MemoryTables } from '../../../support/tables.ts'

const peerId = '12D3KooWRBy97UB99e3J6hiPesre1MZeuNQvfan4gBziswrRJsNK'
const id = 'k51qzi5uqu5dlvj2baxnqndepeb86cbk3ng7n3i46uzyxzyqj2xjonzllnv0v8'

function namesWith(...rows: readonly (Partial<AgreedName> & { readonly label: string })[]): OwnNames {
  const agreed = new MemoryTables()
  const versions = [2, 1].map(number => ({ number, cid: testCid(number), path: '/docs', message: '', createdAt: 0, createdBy: '' }))
  const plain = { id: null, domains: [], versions, current: 1, lastNumber: 2, record: null, removedAt: null }
  // The other fields are not read.
  for (const row of rows) agreed.with(nameTable, row.label, { ...plain, ...row })
  return new OwnNames({ names: () => agreed.table(nameTable), isOfCustomer: label => label.startsWith('ann-') })
}

test('the label of a customer is not public, and no label stands for a domain', () => {
  const names = namesWith(
    { label: 'books' },
    { label: 'ann-books', id, domains: ['ann.example'] },
    { label: 'bank.example' },
    { label: 'new', current: null },
    { label: 'removed', removedAt: 1 }
  )
  const found = ['books', 'ann-books', id, peerId, 'ann.example', 'bank.example', 'new', 'removed'].filter(text => names.find(text))
  assert.deepEqual(found, ['books', id, peerId, 'ann.example'])
  assert.deepEqual(names.find('books')?.current, { number: 1, root: testCid(1), path: ['docs'] })
})

test('a DNSLink to a name of the cluster leads to its versions, without asking Kubo for its record', async () => {
  const names = namesWith({ label: 'books', id })
  const asked: string[] = []
  const json = async (path: string) => asked.push(path) && { Path: `/ipns/${id}/en` }
  const resolution = await new KuboNames({ json } as never).resolve('site.example', { ownName: text => names.find(text) })
  assert.ok(resolution.kind === 'found')
  assert.deepEqual([resolution.root, resolution.path, asked.length], [testCid(1), ['docs', 'en'], 1])
  assert.deepEqual(resolution.own?.versions[0], { number: 2, root: testCid(2), path: ['docs', 'en'] })
})

test('Kubo is asked for the path of the current version, also behind a DNSLink, and for other names as they are', async () => {
  const own = namesWith({ label: 'books', id, domains: ['books.example'] })
  const json = async (call: string) => ({ Path: call.includes('linked.example') ? `/ipns/${id}` : '/nowhere' })
  const kubo = { names: new KuboNames({ json } as never), resolve: async (path: string) => path as Cid }
  const paths = withOwnNames({ kubo, ownName: name => own.find(name), hasNames: () => true })
  const asked = (name: string) => paths.resolve(`/ipns/${name}/a.html` as IpfsPath)
  for (const name of ['books', id, 'books.example', 'linked.example']) assert.equal(await asked(name), `/ipfs/${testCid(1)}/docs/a.html`)
  for (const name of ['other', 'other.example']) assert.equal(await asked(name), `/ipns/${name}/a.html`)
})

test('a path under a name that points into a folder starts at that folder, so it neither shows nor reaches the root', async () => {
  const folder = `/ipfs/${testCid(9)}`
  const record = signName(new SigningKey(SigningKey.newSeed()), { value: folder, sequence: 1, nowMs: 0 })
  const own = namesWith({ label: 'books', id, record })
  const ownName = (name: string) => own.find(name)
  const kubo = {
    names: new KuboNames({ json: async () => ({ Path: `/ipns/${id}` }) } as never),
    resolve: async (path: string) => path as Cid
  }
  const paths = withOwnNames({ kubo, ownName, hasNames: () => true })
  for (const name of [id, 'linked.example']) assert.equal(await paths.resolve(`/ipns/${name}/a.html` as IpfsPath), `${folder}/a.html`)
  assert.equal(new OwnNameMatcher({ ownName } as never).pathOf(`/ipns/${id}/a.html`), `${folder}/a.html`)
})

/** Which calls about names the cluster answers, and for whom. test/e2e/ipns.test.ts compares the answers with those of Kubo. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SigningKey } from '../../../../cluster/features/ipns/keys.ts'
import type { TokenOptions } from '../../../../src/api/customers.ts'
import type { NamesApi } from '../../../../src/api/names.ts'
import type { IpfsPath } from '../../../../src/types.ts'
import { testCid } from '../../../support/cids.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../../../support/ipfs-proxy.ts'
import { testCluster } from '../../../support/test-cluster.ts'

const [cid, next] = [testCid(1), testCid(2)]
const ofKubo = new SigningKey(SigningKey.newSeed()).ipnsName
const kuboKeys = { Keys: ['self', 'old'].map(Name => ({ Name, Id: ofKubo })) }
const passing = ['name/publish', 'name/resolve', 'key/gen', 'key/import', 'key/rm', 'key/rename', 'cat']

/** The names `books`, `old` and `ann/blog`. Kubo still has a key `old`. */
async function opened(labels = ['books', 'old', 'ann/blog']) {
  const owned = new AsyncDisposableStack()
  const cluster = await testCluster()
  cluster.link(`/ipfs/${cid}/a b`, testCid(3))
  const as = async (name: string, options: TokenOptions) => ({
    headers: { authorization: `Bearer ${(await cluster.addToken(name, options)).token.reveal()}` }
  })
  const tokens = {
    ann: await as('ann', { prefix: 'ann/' }),
    reader: await as('reader', { may: 'read' }),
    ci: await as('ci', { may: 'pin' })
  }
  const ids = new Map<string, string>()
  for (const label of labels) {
    const id = (await Array.fromAsync(cluster.setName(label, `/ipfs/${cid}/a b` as IpfsPath))).at(-1)?.name?.id ?? assert.fail()
    ids.set(label, id)
  }
  const sets: Parameters<NamesApi['setName']>[] = []
  const setName = cluster.setName.bind(cluster)
  cluster.setName = (...args) => {
    sets.push(args)
    return setName(...args)
  }
  const scripts = { ...Object.fromEntries(passing.map(command => [command, says('from Kubo')])), 'key/list': says(kuboKeys) }
  const kubo = owned.use(await ScriptedKubo.start({ ...scripts, 'dag/resolve': says({ Cid: { '/': next } }) }))
  const proxy = owned.use(await openTestIpfsProxy(cluster, kubo))
  const calls = () => kubo.calls.filter(path => /^(name|key|cat|dag)/.test(path))
  return { proxy, tokens, ids, sets, calls, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

const labelsIn = ({ text }: { text: string }) => JSON.parse(text).Keys.map(({ Name }: { Name: string }) => Name)

test('calls about self, keys of Kubo and other names reach Kubo as they were sent, and no query is logged', async () => {
  await using world = await opened()
  const paths = [
    ...[`name/publish?arg=${cid}`, `name/publish?arg=${cid}&key=self&new=%2f`, `name/publish?key=${ofKubo}&arg=x`, 'name/resolve'],
    ...[`name/resolve?arg=${ofKubo}`, 'key/gen?arg=new', 'key/import?arg=new&pem=secret-pem&password=secret-word', 'key/rm?arg=new'],
    ...['key/rename?arg=new&arg=newer', `cat?arg=/ipns/${ofKubo}/a+b`]
  ]
  for (const path of paths) assert.equal((await call(world.proxy, path)).text, '"from Kubo"\n', path)
  assert.deepEqual(world.calls(), paths)
  await call(world.proxy, 'key/import?arg=books&pem=secret-pem&password=secret-word')
  assert.doesNotMatch(world.proxy.logged.join(), /secret-/)
})

test('the list of keys passes to Kubo while the cluster has no names', async () => {
  await using world = await opened([])
  await call(world.proxy, 'key/list?l=true&new=1')
  assert.deepEqual(world.calls(), ['key/list?l=true&new=1'])
})

test('a token lists only names of the cluster, and a customer only its own', async () => {
  await using world = await opened()
  assert.deepEqual(labelsIn(await call(world.proxy, 'key/list', world.tokens.ann)), ['ann/blog'])
  assert.deepEqual(labelsIn(await call(world.proxy, 'key/ls', world.tokens.reader)), ['ann/blog', 'books', 'old'])
  assert.deepEqual(world.calls(), [])
  assert.deepEqual(labelsIn(await call(world.proxy, 'key/list')), ['self', 'ann/blog', 'books', 'old'])
})

test('a token publishes only to names that it may change, and never with a key of Kubo', async () => {
  await using world = await opened()
  const { ann, reader, ci } = world.tokens
  const publish = (key: string, token: RequestInit) => call(world.proxy, `name/publish?arg=${next}&key=${key}`, token)
  assert.deepEqual(JSON.parse((await publish('blog', ann)).text), { Name: world.ids.get('ann/blog'), Value: `/ipfs/${next}` })
  assert.equal((await publish('books', ci)).status, 200)
  assert.equal((await publish('books', reader)).status, 403)
  // The name of another is answered like one that does not exist.
  const unknown = (await publish('unknown', ann)).text
  assert.match(unknown, /no key by the given name was found/)
  for (const key of ['books', `${world.ids.get('books')}`, 'self', ofKubo]) assert.equal((await publish(key, ann)).text, unknown, key)
  assert.equal((await publish('self', ci)).text, unknown)
  for (const path of ['name/publish?key=self', `name/publish?arg=${cid}&Q=maybe`, 'key/gen?arg=books', 'key/rm?arg=old', 'key/gen?arg=new'])
    assert.equal((await call(world.proxy, path, ci)).status, 403, path)
  assert.deepEqual([world.sets.length, world.calls()], [2, []])
})

test('the options of a publish reach the cluster, except the defaults that older programs send', async () => {
  await using world = await opened()
  const body = new FormData()
  body.append('file', new Blob([`${next}\n`]))
  await call(world.proxy, 'name/publish?k=books&t=90m&ttl=1.5s&sequence=77&v1compat=false', { body })
  await call(world.proxy, `name/publish?key=books&arg=/ipfs/${next}&lifetime=48h0m0s&ttl=1h0m0s`)
  assert.deepEqual(
    world.sets.map(([label, target, options]) => [
      label,
      target,
      options?.lifetimeMs,
      options?.ttlMs,
      options?.sequence,
      options?.isV1Compatible
    ]),
    [
      ['books', next, 5_400_000, 1_500, 77, false],
      ['books', next, undefined, undefined, undefined, true]
    ]
  )
  assert.match((await call(world.proxy, `name/publish?key=books&arg=${cid}&sequence=1e3`)).text, /must be a whole number/)
})

test('a label of the cluster is not given to a key of Kubo, and only a key of Kubo is removed or renamed', async () => {
  await using world = await opened()
  for (const path of ['key/gen?arg=books', 'key/gen/books', 'key/import?arg=books', 'key/rename?arg=new&arg=books&force'])
    assert.match((await call(world.proxy, path)).text, /key with name 'books' already exists/, path)
  assert.match((await call(world.proxy, 'key/rm?arg=old&arg=books')).text, /books is a name of the cluster/)
  assert.match((await call(world.proxy, 'key/rename?arg=books&arg=new')).text, /cannot be renamed/)
  assert.equal((await call(world.proxy, 'key/rm?arg=old&l=true')).text, '"from Kubo"\n')
  assert.deepEqual(
    world.calls().filter(path => path !== 'key/list'),
    ['key/rm?arg=old&l=true']
  )
})

test('a name of the cluster in a path is replaced by its current version before Kubo sees it', async () => {
  await using world = await opened()
  const id = world.ids.get('books')
  const path = `/ipfs/${cid}/a b/c`
  assert.deepEqual(JSON.parse((await call(world.proxy, `name/resolve?arg=${id}/c`, world.tokens.ann)).text), { Path: path })
  await call(world.proxy, `cat?length=%31&arg=%2Fipns%2F${id}%2Fc&arg=/ipns/other`, world.tokens.reader)
  await call(world.proxy, `pin/add?arg=ipns://${id}/c`)
  assert.deepEqual(world.calls(), [
    `cat?length=%31&arg=${encodeURIComponent(path)}&arg=/ipns/other`,
    `dag/resolve?${new URLSearchParams({ arg: path })}`
  ])
})

/** What the README promises of three machines with the default settings, tried at the IPFS proxy of real peers in memory. */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { testCid } from '../support/cids.ts'
import { call, openTestIpfsProxy, ScriptedKubo, says } from '../support/ipfs-proxy.ts'
import { watchFollows } from '../support/overrides.ts'
import { startCluster, type TestCluster } from '../support/test-cluster.ts'
import { until } from '../support/until.ts'

const [cid, other] = [testCid(1), testCid(2)]

/** Three peers, and the IPFS proxy of the first. Every upload has the root `cid`. */
async function threeMachines(file: object = {}) {
  await using opened = new AsyncDisposableStack()
  const cluster = opened.use(await startCluster({ peers: 3, files: [file, file, file] }))
  const kubo = opened.use(await ScriptedKubo.start({ add: says({ Name: 'x', Hash: cid, Size: '1' }), cat: says('hello') }))
  const proxy = opened.use(await openTestIpfsProxy(cluster, kubo))
  const owned = opened.move()
  const add = () => {
    const body = new FormData()
    body.append('file', new Blob(['x']), 'x')
    return call(proxy, 'add', { body })
  }
  return { cluster, proxy, add, [Symbol.asyncDispose]: () => owned.disposeAsync() }
}

function copiesIn({ kubos }: TestCluster): number {
  return kubos.filter(({ pins }) => pins.has(cid)).length
}

/** That Kubo makes progress on `cid`, and finishes only when the returned function is called. */
function slowDown(cluster: TestCluster, number: number): () => void {
  const { promise, resolve } = Promise.withResolvers<void>()
  const { kubo } = cluster.member(number)
  kubo.lineIntervalMs = 200
  kubo.faults.set(`pin/add ${cid}`, { type: 'slow', until: promise })
  return resolve
}

async function stopKubos(cluster: TestCluster, numbers: readonly number[]): Promise<void> {
  for (const number of numbers) await cluster.member(number).kubo.stop()
  await until('their Kubos count as down', async () => {
    const { peers } = await cluster.overview()
    return peers.filter(({ kuboError }) => kuboError !== '').length === numbers.length
  })
}

async function stopMachine(cluster: TestCluster, number: number): Promise<void> {
  await cluster.member(number).stop()
  await cluster.member(number).kubo.stop()
}

// The tests mostly wait, so they run side by side.
suite('three machines', { concurrency: true }, () => {
  // Evidence for: An upload survives the loss of any one machine
  test('an upload returns with three copies if the last one takes less than five seconds more', async () => {
    await using machines = await threeMachines()
    const { cluster, add } = machines
    const finish = slowDown(cluster, 2)
    const copiesAtReturn = add().then(() => copiesIn(cluster))
    await until('two Kubos have it', () => copiesIn(cluster) === 2)
    await cluster.clock.sleep(4_000)
    finish()
    assert.equal(await copiesAtReturn, 3)
  })

  // Evidence for: An upload survives the loss of any one machine
  test('an upload waits for a second copy however slow, and then only five seconds for the third', async () => {
    await using machines = await threeMachines()
    const { cluster, add } = machines
    const follows = watchFollows(cluster)
    const [finishSecond, finishThird] = [slowDown(cluster, 1), slowDown(cluster, 2)]
    const answer = add()
    await until('one Kubo has it', () => copiesIn(cluster) === 1 && follows.open === 1)
    await cluster.clock.sleep(6_500)
    assert.equal(follows.open, 1)
    finishSecond()
    await cluster.clock.sleep(6_500)
    assert.equal(follows.open, 0)
    assert.deepEqual([(await answer).status, copiesIn(cluster)], [200, 2])
    finishThird()
    await until('the slow Kubo has it too', () => copiesIn(cluster) === 3)
  })

  // Evidence for: An upload survives the loss of any one machine
  test('an upload fails while the other two Kubos are down, also if pins by CID are set not to wait', async () => {
    await using machines = await threeMachines()
    await machines.cluster.changeConfig({ set: { pin_wait: 'committed' } })
    await stopKubos(machines.cluster, [1, 2])
    const { status, text } = await machines.add()
    assert.equal(status, 500)
    assert.match(text, /not enough peers.*peer-1 gets no answer from its Kubo/)
  })

  // Evidence for: An upload survives the loss of any one machine
  test('with a minimum of one, that upload returns with a single copy', async () => {
    await using machines = await threeMachines({ cluster: { replication_factor_min: 1, replication_factor_max: -1 } })
    await stopKubos(machines.cluster, [1, 2])
    assert.deepEqual([(await machines.add()).status, copiesIn(machines.cluster)], [200, 1])
  })

  // Evidence for: An upload survives the loss of any one machine
  test('with a minimum of three, an upload waits for the third copy beyond five seconds', async () => {
    await using machines = await threeMachines({ cluster: { replication_factor_min: 3, replication_factor_max: -1 } })
    const { cluster, add } = machines
    const finish = slowDown(cluster, 2)
    const copiesAtReturn = add().then(() => copiesIn(cluster))
    await until('two Kubos have it', () => copiesIn(cluster) === 2)
    await cluster.clock.sleep(6_500)
    finish()
    assert.equal(await copiesAtReturn, 3)
  })

  // Evidence for: An upload survives the loss of any one machine
  test('"pin add" fails too while the other two Kubos are down, unless it asks not to wait', async () => {
    await using machines = await threeMachines()
    await stopKubos(machines.cluster, [1, 2])
    const { status, text } = await call(machines.proxy, `pin/add?arg=${cid}`)
    assert.equal(status, 500)
    assert.match(text, /needs 2 copies, but peer-1 gets no answer from its Kubo/)
    assert.equal((await call(machines.proxy, `pin/add?arg=${cid}&flotilla-wait=committed`)).status, 200)
  })

  // Evidence for: One machine may fail
  test('without one machine, uploads and reads go on, and it catches up when it is back', async () => {
    await using machines = await threeMachines()
    const { cluster, proxy, add } = machines
    await stopMachine(cluster, 2)
    assert.deepEqual([(await add()).status, copiesIn(cluster)], [200, 2])
    assert.equal((await call(proxy, `cat?arg=${cid}`)).text, '"hello"\n')
    await cluster.member(2).kubo.start()
    await cluster.member(2).restart()
    await until('it has its copy', () => copiesIn(cluster) === 3)
  })

  // Evidence for: The majority is lost; One machine may fail
  test('without two machines, the third serves its content and changes no pin', async () => {
    await using machines = await threeMachines()
    const { cluster, proxy, add } = machines
    await add()
    for (const number of [1, 2]) await stopMachine(cluster, number)
    const changes = await Promise.all([call(proxy, `pin/add?arg=${other}`), call(proxy, `pin/rm?arg=${cid}`)])
    assert.deepEqual(
      changes.filter(({ status }) => status < 500),
      []
    )
    assert.deepEqual([...(await cluster.pinset()).keys()], [cid])
    assert.equal((await call(proxy, `cat?arg=${cid}`)).text, '"hello"\n')
  })
})

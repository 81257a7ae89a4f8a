/** A peer of 0.7.0 and one of this version refuse each other, whichever came first, until the old one is upgraded to 0.8.0. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { messageOf } from '../../src/errors.ts'
import { inline } from '../support/cids.ts'
import { type Command, ownDaemon } from '../support/daemon-process.ts'
import { type Daemon, Daemons } from '../support/daemons.ts'
import { isKnown, releasedProgram, releases } from '../support/releases.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cluster/net, cluster/peers, cluster/consensus/members

const skip = !(await isKnown(releases['0.7.0'])) && 'this clone lacks the commit of 0.7.0'
const variables = { CLUSTER_MDNSINTERVAL: '0s', CLUSTER_IPFSHTTP_NODEMULTIADDRESS: '/unix/nonexistent/kubo.sock' }
const timeoutMs = 60_000

async function daemonOf(version: keyof typeof releases): Promise<Command> {
  return [process.execPath, await releasedProgram(releases[version]), 'daemon']
}

/** Waits until both peers know of the refusal, and checks what they tell the operator. */
async function assertRefused({ current, old, name }: { current: Daemon; old: Daemon; name: string }): Promise<void> {
  const advice = new RegExp(`^${name} runs flotilla 0\\.7\\.0, .*: upgrade to 0\\.8\\.0 first`)
  await current.process.says('upgrade to 0.8.0 first')
  await old.process.says('run the same release on both')
  let seen = ''
  const isShown = async () => {
    const problem = (await current.client.overview()).problemDetails?.find(({ code }) => code === 'peer-outdated')
    const listed = (await collect(current.client.peers())).find(peer => peer.name === name)
    seen = `health: ${problem?.text}; list: ${listed?.error}`
    return advice.test(problem?.text ?? '') && advice.test(listed?.error ?? '')
  }
  // The ports open later than the links.
  const noteFailure = (error: unknown) => void (seen = messageOf(error))
  await until('health and the list of peers give the advice', () => isShown().catch(noteFailure), timeoutMs).catch(error =>
    assert.fail(`${error.message}: ${seen}\n${current.process.output}`)
  )
}

async function twoVotersAt({ client }: Daemon): Promise<void> {
  const isWhole = async () => {
    const { votersReached, leader, problemDetails = [] } = await client.overview()
    return votersReached === 2 && leader !== null && !problemDetails.some(({ code }) => code === 'peer-outdated')
  }
  await until('two voters', () => isWhole().catch(() => false), timeoutMs)
}

// Evidence for: An upgrade needs no downtime
test('a newcomer of 0.7.0 is refused and gets no vote, so the cluster goes on; with 0.8.0 it is taken', { skip }, async () => {
  await using daemons = await Daemons.open({ peers: 2 })
  const current = await daemons.start(0, variables)
  const old = await daemons.start(1, variables, { command: await daemonOf('0.7.0') })

  await assertRefused({ current, old, name: 'peer-1' })
  assert.equal((await current.client.overview()).voters, 1)
  await current.client.pin(inline('meanwhile'))

  await old.process.stop()
  const upgraded = await daemons.start(1, variables, { command: await daemonOf('0.8.0') })
  await Promise.all([current, upgraded].map(twoVotersAt))
  await upgraded.client.allocation(inline('meanwhile'), { consistency: 'linearizable' })
})

test('a peer that skips 0.8.0 refuses the members of 0.7.0, and can still go to 0.8.0', { skip }, async () => {
  await using daemons = await Daemons.open({ peers: 2, command: await daemonOf('0.7.0') })
  const old = await daemons.start(0, variables)
  const second = await daemons.start(1, variables)
  await Promise.all([old, second].map(twoVotersAt))
  await second.process.stop()

  const current = await daemons.start(1, variables, { command: ownDaemon })
  await assertRefused({ current, old, name: 'peer-0' })
  // The old member must see an outage, or it would give pins to a peer that never hears of them.
  await until('an outage', async () => (await old.client.overview()).peers.some(({ role }) => role === 'unreachable'), timeoutMs)

  await current.process.stop()
  const upgraded = await daemons.start(1, variables, { command: await daemonOf('0.8.0') })
  await twoVotersAt(upgraded)
  await upgraded.client.pin(inline('afterwards'))
})

/** A machine that was removed, and still has the identity and the secret, sends forged member lists to the members, and asks to join. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { encode } from 'cborg'
import { encodeConfiguration } from '../../cluster/consensus/codec.ts'
import { join as joinEndpoint } from '../../cluster/consensus/members/changes.ts'
import { toMember } from '../../cluster/consensus/members/member-codec.ts'
import { loadIdentity } from '../../cluster/net/identity.ts'
import { Network } from '../../cluster/net/network.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import { openLog } from '../../src/runtime/log.ts'
import { parseMultiaddr, parsePeerId } from '../../src/text/codec.ts'
import { newcomer } from '../support/newcomer.ts'
import { until } from '../support/until.ts'
import { addressOf } from './bridge.ts'
import { type InjectedFault, injectedFault, invitedAgain } from './faults.ts'
import type { ChaosPeer } from './peer.ts'
import type { World } from './world.ts'

/** As long as an operator waits for one answer. */
const removeMs = 10_000
/** From the start of a newcomer to its vote. */
const voteMs = 20_000
const againMs = 100
/** Higher than any log index of a round. */
const farIndex = 1_000_000_000

export async function lied(world: World): Promise<InjectedFault> {
  const leader = await world.leader()
  const liar = world.random.any(world.running.filter(peer => peer !== leader)) ?? leader
  const rest = world.running.filter(peer => peer !== liar)
  const remove = () => world.client(leader).remove(liar.id, deadline(removeMs))
  await until(`${liar.name} is removed`, remove, 3 * removeMs)
  await liar.kill()
  const talk = await talking(liar, rest)
  const heal = async () => {
    const { told, isIn } = await talk.end()
    if (isIn) throw new Error(`${liar.name} was let in again, though it was removed`)
    if (told === 0) throw new Error(`${liar.name} got no lie through`)
    await liar.deleteData()
    await invitedAgain(liar, rest, world)
    liar.start()
    const known = () => world.client(leader).voters(deadline(1_000))
    await until(`${liar.name} has a vote`, async () => (await known().catch(() => 0)) === rest.length + 1, voteMs * world.timeoutFactor)
  }
  return injectedFault(`${liar.name} lies`, heal, { goOn: rest })
}

/** With the identity of `liar`, from the network of the clients. `end` returns how many lies were listened to, and whether a member let it join. */
async function talking(
  liar: ChaosPeer,
  listeners: readonly ChaosPeer[]
): Promise<{ end(): Promise<{ readonly told: number; readonly isIn: boolean }> }> {
  const network = new Network(
    { clock: systemClock, log: openLog({ level: 'silent', name: 'liar' }) },
    {
      identity: await loadIdentity(join(liar.folder, 'identity.json')),
      secret: new Uint8Array(32).fill(7),
      listen: [parseMultiaddr('/ip4/0.0.0.0/tcp/0')],
      announce: [],
      otherSecrets: [],
      bootstrap: [],
      name: liar.name
    }
  )
  await network.start()
  network.setMembers(listeners.map(({ id, number }) => ({ id: parsePeerId(id), addresses: [`/ip4/${addressOf(number)}/tcp/9096`] })))
  const stop = new AbortController()
  let told = 0
  let isIn = false
  const request = joinEndpoint.request.encode({ hops: 0, member: { ...newcomer(1), id: network.self } })
  const talk = async () => {
    for (let turn = 0; !stop.signal.aborted; turn++) {
      const configuration = { members: [toMember({ ...newcomer(1), id: network.self }, true), toMember(newcomer(2), true)] }
      const lie = encode([farIndex + turn, encodeConfiguration(configuration)])
      const tell = (method: string, payload: Uint8Array) =>
        Promise.allSettled(
          listeners.map(({ id }) =>
            network.call(parsePeerId(id), method, payload, { signal: AbortSignal.any([stop.signal, AbortSignal.timeout(1_000)]) })
          )
        )
      for (const { status } of await tell('consensus/introduce', lie)) if (status === 'fulfilled') told++
      for (const { status } of await tell('consensus/join', request)) if (status === 'fulfilled') isIn = true
      await sleep(againMs)
    }
  }
  const talked = talk()
  return {
    async end() {
      stop.abort()
      await talked
      await network[Symbol.asyncDispose]()
      return { told, isIn }
    }
  }
}

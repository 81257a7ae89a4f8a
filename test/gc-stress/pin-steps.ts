/** The steps that pin content by its CID, and that update, remove and restore pins. */
import { setTimeout as sleep } from 'node:timers/promises'
import { CallError, type Client, ignoreCallError, type Pin, type Step } from './client.ts'
import { type Content, partsOf } from './contents.ts'

type Pinning = Parameters<Client['pin']>[1]

export const pinSteps: readonly Step[] = [
  pinStep('REST pin', (client, { cid }) => client.rest('POST', `pins/${cid}`, cid)),
  pinStep('REST pin on chosen members', (client, { cid }) => client.rest('POST', `pins/${cid}?user-allocations=${holders(client)}`, cid)),
  pinStep('pin/add', (client, { cid }) => client.ipfs(`pin/add?arg=${cid}`, cid)),
  pinStep('pin/add without waiting', (client, { cid }) => client.ipfs(`pin/add?arg=${cid}&flotilla-wait=committed`, cid)),
  pinStep('remote pin', (client, root) => request(client, 'pins', root)),
  { name: 'pin that is removed at once', family: 'pin', isForCustomers: false, run: pinBriefly },
  updateStep('pin/update', true, (client, old, { cid }) => client.ipfs(`pin/update?arg=${old.root.cid}&arg=${cid}`, cid), isOrdinary),
  updateStep('REST pin-update', false, (client, old, { cid }) => client.rest('POST', `pins/${cid}?pin-update=${old.root.cid}`, cid)),
  updateStep('remote replace', true, (client, old, root) => request(client, `pins/${old.requestId}`, root), hasRequest),
  removalStep('REST unpin', (client, { root }) => client.rest('DELETE', `pins/${root.cid}?all=true`)),
  removalStep('pin/rm', (client, { root }) => client.ipfs(`pin/rm?arg=${root.cid}`, root.cid), isOrdinary),
  removalStep('remote unpin', (client, { requestId }) => client.service('DELETE', `pins/${requestId}`), hasRequest),
  { name: 'trash restore', family: 'restore', isForCustomers: false, run: restore }
]

/** Removes a pin that is not owed: its call has failed, or its content is gone. Left alone, such pins would pile up. */
export async function removeUnowed(client: Client): Promise<boolean> {
  const { cluster, pins, ledger } = client.world
  const pin = pins.values().find(({ debt }) => debt === undefined || !ledger.debts.has(debt))
  if (pin === undefined) return false
  Object.assign(client, { step: 'cleanup', isCustomer: false, member: cluster.anyRunning(client.random) })
  await client.unpin(pin, () => client.rest('DELETE', `pins/${pin.root.cid}?all=true`)).catch(ignoreCallError)
  return true
}

function pinStep(name: string, call: (client: Client, root: Content) => ReturnType<Pinning>): Step {
  return {
    name,
    family: 'pin',
    isForCustomers: !name.includes('chosen'),
    async run(client) {
      const root = client.chooseOwed(content => client.canPin(content))
      if (root) await client.pin(root, () => call(client, root))
      return root !== undefined
    }
  }
}

function updateStep(
  name: string,
  removesOld: boolean,
  call: (client: Client, old: Pin, root: Content) => ReturnType<Pinning>,
  fits?: (pin: Pin) => boolean
): Step {
  return {
    name,
    family: 'pin',
    isForCustomers: true,
    async run(client) {
      const { ledger, pins } = client.world
      const root = client.chooseOwed(content => client.canPin(content))
      const old = choosePin(client, fits)
      if (root === undefined || old === undefined) return false
      if (!removesOld) {
        // It is out of the reach of other clients meanwhile.
        pins.delete(old.root)
        await client.pin(root, () => call(client, old, root)).finally(() => pins.set(old.root, old))
        return true
      }
      // What both versions share is owed without a gap, and the rest of the old one no longer.
      const shared = partsOf(root).filter(part => old.debt && ledger.debts.has(old.debt) && old.debt.parts.includes(part))
      const bridge = ledger.begin({ reason: 'pinned', root: old.root, parts: shared })
      client.world.changing.add(root)
      await client.unpin(old, () => client.pin(root, () => call(client, old, root))).finally(() => ledger.end(bridge))
      client.focus = root
      return true
    }
  }
}

function removalStep(name: string, call: (client: Client, pin: Pin) => Promise<unknown>, fits?: (pin: Pin) => boolean): Step {
  return {
    name,
    family: 'removal',
    isForCustomers: true,
    async run(client) {
      const { focus } = client
      const pin = choosePin(client, fits)
      if (pin) await client.unpin(pin, () => call(client, pin))
      client.focus = focus
      return pin !== undefined
    }
  }
}

/** The member that is called holds the pin, and often collects just then. */
async function pinBriefly(client: Client): Promise<boolean> {
  const { ledger, pins, changing } = client.world
  const root = client.chooseOwed(content => client.canPin(content))
  if (root === undefined) return false
  await client.pin(root, () => client.rest('POST', `pins/${root.cid}?user-allocations=${client.member.id}`, root.cid))
  await sleep(client.random.pick([0, 0, 20, 200]))
  const pin = pins.get(root)
  if (pin && !changing.has(root) && !ledger.isNeeded(pin.debt))
    await client.unpin(pin, () => client.rest('DELETE', `pins/${root.cid}?all=true`))
  return true
}

async function restore(client: Client): Promise<boolean> {
  const { ledger, trash } = client.world
  const idle = trash.filter(one => client.canPin(one) && partsOf(one).every(part => ledger.of(part).users === 0))
  // Much removed content is still owed for other reasons, and restoring that is no more than a pin.
  const root = client.random.any(client.random.chance(0.8) ? idle.filter(one => !ledger.isOwed(one)) : idle)
  if (root === undefined) return false
  trash.splice(trash.indexOf(root), 1)
  await client.pin(root, async () => {
    const text = await client.rest('POST', 'trash/restore', '', JSON.stringify({ cids: [root.cid] }))
    const lines: { result: string; content: string }[] = text.match(/.+/g)?.map(line => JSON.parse(line)) ?? []
    const restored = lines.filter(({ result }) => result === 'restored')
    if (restored.length === 0) throw new CallError(`nothing was restored: ${text.slice(0, 200)}`)
    ledger.note(root, `the restore calls ${root.name} ${restored.map(({ content }) => content).join(', ')}`)
    return { isPresent: restored.some(({ content }) => content === 'present') }
  })
  return true
}

function choosePin(client: Client, fits: (pin: Pin) => boolean = () => true): Pin | undefined {
  const { pins, ledger, changing } = client.world
  const own = [...pins.values()].filter(pin => pin.isCustomers === client.isCustomer && !changing.has(pin.root))
  // The oldest come last, and so are preferred.
  return client.choose(own.filter(pin => fits(pin) && !ledger.isNeeded(pin.debt)).reverse(), ({ root }) => root)
}

async function request(client: Client, path: string, { cid, name }: Content): ReturnType<Pinning> {
  return { requestId: JSON.parse(await client.service('POST', path, { cid, name })).requestid }
}

function hasRequest({ requestId }: Pin): boolean {
  return requestId !== undefined
}

/** Whether a plain unpin of its owner removes it. */
function isOrdinary(pin: Pin): boolean {
  return !hasRequest(pin) && !pin.isRestored
}

/** Two members, for `user-allocations`. */
export function holders({ world, random }: Client): string {
  const ids = world.cluster.members.map(({ id }) => id)
  return [0, 1].flatMap(() => ids.splice(random.below(ids.length), 1)).join(',')
}

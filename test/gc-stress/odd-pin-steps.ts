/** The steps that make and remove pins which can never be completed, and pins directly in a Kubo. */
import { CallError, type Client, type Step } from './client.ts'
import { type Built, buildFile, buildParent, type Content, carOf, formOf, partsOf } from './contents.ts'
import { holders } from './pin-steps.ts'
import { addOptions, filesOf } from './store-steps.ts'

const badPinsMax = 8
const manualPinsMax = 12

export const oddPinSteps: readonly Step[] = [
  { name: 'dead pin', family: 'bad pin', isForCustomers: true, run: pinDead },
  { name: 'partial pin', family: 'bad pin', isForCustomers: true, run: pinPartial },
  { name: 'unpin of a bad pin', family: 'bad pin', isForCustomers: false, run: removeBad },
  { name: 'manual pin', family: 'manual pin', isForCustomers: false, run: pinManually },
  { name: 'manual unpin', family: 'manual pin', isForCustomers: false, run: unpinManually }
]

/** Nobody has any of its blocks. */
async function pinDead(client: Client): Promise<boolean> {
  if (client.world.badPins.size >= badPinsMax) return false
  await pinBad(client, newFile(client).content)
  return true
}

/** One member has its root and one of its two files. The pin is known to need those, so they are owed for as long as it exists. */
async function pinPartial(client: Client): Promise<boolean> {
  const { ledger, badPins, newName } = client.world
  if (badPins.size >= badPinsMax) return false
  const [present, absent] = [newFile(client), newFile(client)]
  const parent = buildParent('folder', newName('folder'), [present.content, absent.content])
  const root = ledger.intern(parent.content)
  const archive = formOf(carOf([root.cid], [parent, present]))
  await client.record(root, () => client.ipfs('dag/import?stats=true&pin-roots=false', 'BlockCount', archive))
  // A customer has only a minute to pin what it has stored.
  const isOwed = !client.isCustomer
  await pinBad(client, root)
  if (isOwed) badPins.set(root, ledger.begin({ reason: 'a partial pin', root, parts: [root, present.content] }))
  return true
}

async function pinBad(client: Client, root: Content): Promise<void> {
  const { badPins, changing } = client.world
  const placement = client.isCustomer ? '' : client.random.pick(['', 'replication=-1', `user-allocations=${holders(client)}`])
  badPins.set(root, undefined)
  changing.add(root)
  await client.record(root, () => client.rest('POST', `pins/${root.cid}?${placement}`, root.cid)).finally(() => changing.delete(root))
}

/** Some always stay, as on a public service. */
async function removeBad(client: Client): Promise<boolean> {
  const { ledger, badPins, changing } = client.world
  const root = client.random.any([...badPins.keys()].filter(one => !changing.has(one)))
  if (root === undefined || badPins.size < badPinsMax) return false
  const debt = badPins.get(root)
  badPins.delete(root)
  await client.mayCheck([debt])
  ledger.end(debt)
  await client.record(root, () => client.rest('DELETE', `pins/${root.cid}?all=true`))
  return true
}

/** Other steps may then pin the file in the cluster, and remove that pin again. */
async function pinManually(client: Client): Promise<boolean> {
  const { member, world } = client
  const { ledger, manualPins } = world
  if (manualPins.size >= manualPinsMax) return false
  const built = newFile(client)
  const root = built.content
  manualPins.set(root, { member, debt: undefined })
  try {
    await client.record(root, () => client.kubo(`add?${addOptions}&pin-name=mine`, root.cid, filesOf([built])))
  } finally {
    manualPins.set(root, { member, debt: undefined, isIdle: true })
  }
  manualPins.set(root, { member, debt: ledger.begin({ reason: 'a manual pin', root, parts: [root], place: { member } }), isIdle: true })
  return true
}

/** A peer cannot see this call, so it is made only for content that no pin of the cluster may need. */
async function unpinManually(client: Client): Promise<boolean> {
  const { member, world } = client
  const { ledger, manualPins, pins, changing, trash } = world
  const linked = new Set([...pins.keys(), ...changing, ...trash].flatMap(root => partsOf(root)))
  const found = manualPins.entries().find(([root, pin]) => {
    return pin.member === member && pin.isIdle && !linked.has(root) && ledger.of(root).users === 0
  })
  if (found === undefined || manualPins.size < manualPinsMax / 2) return false
  const [root, { debt }] = found
  manualPins.set(root, { member, debt: undefined })
  ledger.end(debt)
  try {
    await client.record(root, () => client.kubo(`pin/rm?arg=${root.cid}`))
  } catch (error) {
    // The call that made the pin may have failed too.
    if (debt !== undefined || !(error instanceof CallError && error.message.includes('not pinned'))) {
      manualPins.set(root, { member, debt: undefined, isIdle: true })
      throw error
    }
  }
  manualPins.delete(root)
  return true
}

function newFile({ world, random }: Client): Built {
  const built = buildFile(world.newName('file'), random.between(1_000, 100_000))
  return { ...built, content: world.ledger.intern(built.content) }
}

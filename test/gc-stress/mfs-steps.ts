/** The steps that change the MFS of a member, or ask for the CID of a folder in it. */
import type { Cid } from '../../src/types.ts'
import { cidAt } from './auditor.ts'
import { CallError, type Client, type Folder, type Step } from './client.ts'
import { bytesOf, type Content, formOf, partsOf, treeBytesOf } from './contents.ts'
import type { Debt } from './ledger.ts'
import { addOptions, file, filesOf, isLinkable, store } from './store-steps.ts'

const foldersOfMember = 3
const entriesMax = 3
/** A peer cannot remember for ever what was uploaded through it. */
const uploadMemoryMs = 3_000_000

export const mfsSteps: readonly Step[] = [
  stepOf('files/write', 'mfs', write),
  stepOf('files/cp', 'link', copy),
  stepOf('files/stat', 'link', (client, folder) => show(client, folder, 'stat')),
  stepOf('files/flush', 'link', (client, folder) => show(client, folder, 'flush')),
  stepOf('add to-files', 'mfs', (client, folder) => addToFiles(client, folder, true)),
  stepOf('add to-files without a pin', 'upload without a pin', (client, folder) => addToFiles(client, folder, false)),
  stepOf('files/rm', 'mfs', remove)
]

function stepOf(name: string, family: Step['family'], run: (client: Client, folder: Folder) => Promise<boolean>): Step {
  return {
    name,
    family,
    isForCustomers: false,
    async run(client) {
      const folder = await takeFolder(client)
      if (folder === undefined) return false
      try {
        return await run(client, folder)
      } catch (error) {
        // What the folder has is in doubt now, so it is given up.
        client.world.folders.splice(client.world.folders.indexOf(folder), 1)
        for (const debt of [folder.shown, ...folder.entries.values()]) client.world.ledger.end(debt)
        await client.ipfs(`files/rm?arg=${folder.path}&force=true`).catch(() => {})
        throw error
      } finally {
        folder.isBusy = false
      }
    }
  }
}

async function takeFolder(client: Client): Promise<Folder | undefined> {
  const { member, world, random } = client
  const own = world.folders.filter(folder => folder.member === member)
  if (own.length < foldersOfMember) {
    const path = `/${world.newName('mfs')}`
    await client.ipfs(`files/mkdir?arg=${path}`)
    const folder = { member, path, entries: new Map(), shown: undefined, isBusy: true }
    world.folders.push(folder)
    return folder
  }
  const free = own.filter(({ isBusy, shown }) => !isBusy && !world.ledger.isNeeded(shown))
  const folder = free.find(({ entries }) => client.focus && entries.has(client.focus)) ?? random.any(free)
  if (folder) folder.isBusy = true
  return folder
}

async function write(client: Client, folder: Folder): Promise<boolean> {
  const { world, random, member } = client
  if (!(await makeRoom(client, folder))) return false
  const [name, fileBytes] = [world.newName('file'), random.between(100, random.pick([2_000, 20_000, 300_000]))]
  const path = `${folder.path}/${name}`
  await client.ipfs(`files/write?arg=${path}&create=true`, '', formOf(bytesOf(name, fileBytes)))
  const readAt = Date.now()
  const cid = await cidAt(member, path)
  if (cid === undefined) throw new CallError('MFS is too busy to name the written file')
  // Kubo has made the CID. Without one, the loss is reported below, and the name stands in for it.
  const root = world.ledger.intern({ cid: (cid ?? name) as Cid, kind: 'file', name, fileBytes, treeBytes: fileBytes, links: [] })
  const debt = await client.record(root, async () => enter(client, folder, root, [root]))
  if (cid === null) world.auditor.report(debt, root, 'its path leads to nothing', readAt)
  return true
}

/** Of the linked content, Kubo must have what was uploaded through this member, and what is in its MFS already. */
async function copy(client: Client, folder: Folder): Promise<boolean> {
  const { member, world } = client
  const { ledger } = world
  if (!(await makeRoom(client, folder))) return false
  const root = client.chooseOwed(content => content.kind !== 'node' && isLinkable(content) && !folder.entries.has(content))
  if (root === undefined) return false
  using needed = ledger.use(partsOf(root))
  // A kill may take the latest uploads from its memory.
  const rememberedSince = Math.max(member.upSince, Date.now() - uploadMemoryMs)
  const uploaded = partsOf(root).filter(part => (ledger.of(part).uploadedAt.get(member) ?? 0) > rememberedSince)
  const inMfs = [...ledger.debts].filter(({ reason, place }) => reason === 'in MFS' && place?.member === member)
  await client.record(root, () => client.ipfs(`files/cp?arg=/ipfs/${root.cid}&arg=${folder.path}/${root.name}`))
  const local = [...uploaded, ...inMfs.flatMap(debt => (ledger.debts.has(debt) ? debt.parts : []))]
  enter(client, folder, root, needed.wereOwed() ? partsOf(root, part => local.includes(part)) : [])
  return true
}

async function addToFiles(client: Client, folder: Folder, isPinned: boolean): Promise<boolean> {
  if (!(await makeRoom(client, folder))) return false
  const built = file(client)
  const root = built.content
  if (!client.canPin(root) || folder.entries.has(root)) return false
  const path = `add?${addOptions}&pin=${isPinned}&to-files=${folder.path}/${root.name}`
  await store(client, [built], isPinned, () => client.ipfs(path, root.cid, filesOf([built])))
  enter(client, folder, root, [root])
  return true
}

async function show(client: Client, folder: Folder, command: 'stat' | 'flush'): Promise<boolean> {
  const { ledger, newName } = client.world
  const links = [...folder.entries.keys()]
  if (links.length === 0) return false
  const { Hash, Cid: cid = Hash } = JSON.parse(await client.ipfs(`files/${command}?arg=${folder.path}`))
  const root = ledger.intern({ cid, kind: 'folder', name: newName('folder'), links, fileBytes: 0, treeBytes: treeBytesOf(links) })
  await client.record(root, async () => {
    folder.shown ??= ledger.begin({ reason: 'in MFS', root, parts: [root], place: folder })
  })
  return true
}

async function remove(client: Client, folder: Folder): Promise<boolean> {
  const { ledger } = client.world
  const removable = [...folder.entries.values()].filter(debt => !ledger.isNeeded(debt))
  const debt = client.choose(removable, ({ root }) => root)
  if (debt === undefined) return false
  await client.mayCheck([debt])
  await beginChange(client, folder)
  ledger.end(debt)
  folder.entries.delete(debt.root)
  const { step, focus } = client
  client.step = 'files/rm'
  await client.record(debt.root, () => client.ipfs(`files/rm?arg=${folder.path}/${debt.root.name}&recursive=true`))
  Object.assign(client, { step, focus })
  return true
}

async function makeRoom(client: Client, folder: Folder): Promise<boolean> {
  await beginChange(client, folder)
  return folder.entries.size < entriesMax || remove(client, folder)
}

async function beginChange(client: Client, folder: Folder): Promise<void> {
  await client.mayCheck([folder.shown])
  if (folder.shown) client.world.ledger.note(folder.shown.root, `${folder.path} of ${folder.member.name} is about to change`)
  client.world.ledger.end(folder.shown)
  folder.shown = undefined
}

function enter({ world, member }: Client, folder: Folder, root: Content, parts: readonly Content[]): Debt {
  const debt: Debt = { reason: 'in MFS', root, parts, place: { member, path: `${folder.path}/${root.name}` } }
  folder.entries.set(root, debt)
  return parts.length > 0 ? world.ledger.begin(debt) : debt
}

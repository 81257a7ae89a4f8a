/** The steps that upload content, with or without a pin. */
import type { Client, Step } from './client.ts'
import { type Built, buildFile, buildParent, bytesOf, type Content, carOf, chunkBytes, formOf, partsOf, treeBytesOf } from './contents.ts'
import { hourMs, minuteMs } from './product.ts'

/** What a call sends, the root first. */
export type Upload = readonly [Built, ...Built[]]

type Send = (client: Client, upload: Upload, isPinned: boolean) => Promise<string>

export const addOptions = `cid-version=1&chunker=size-${chunkBytes}&progress=false`

const add: Send = (client, upload, isPinned) =>
  client.ipfs(`add?${addOptions}&pin=${isPinned}&wrap-with-directory=${upload.length > 1}`, upload[0].content.cid, filesOf(upload))

const restAdd: Send = (client, upload, isPinned) =>
  client.rest(
    'POST',
    `add?${addOptions}&no-pin=${!isPinned}&wrap-with-directory=${upload.length > 1}`,
    upload[0].content.cid,
    filesOf(upload)
  )

const restCar: Send = (client, upload, isPinned) =>
  client.rest('POST', `add?format=car&no-pin=${!isPinned}`, upload[0].content.cid, archiveOf(upload))

const blockPut: Send = (client, [{ content, blocks }], isPinned) => {
  const codec = { file: 'raw', folder: 'dag-pb', node: 'dag-cbor' }[content.kind]
  return client.ipfs(`block/put?cid-codec=${codec}&pin=${isPinned}`, content.cid, formOf(Buffer.concat(blocks.map(({ bytes }) => bytes))))
}

const dagPut: Send = (client, [{ content, blocks }], isPinned) => {
  const codec = content.kind === 'node' ? 'dag-cbor' : 'dag-pb'
  const form = formOf(Buffer.concat(blocks.map(({ bytes }) => bytes)))
  return client.ipfs(`dag/put?input-codec=${codec}&store-codec=${codec}&pin=${isPinned}`, content.cid, form)
}

const dagImport: Send = (client, upload, isPinned) =>
  client.ipfs(`dag/import?stats=true&pin-roots=${isPinned}`, isPinned ? upload[0].content.cid : 'BlockCount', archiveOf(upload))

const importWithoutRoots: Send = (client, upload) => client.ipfs('dag/import?stats=true', 'BlockCount', formOf(carOf([], upload)))

const importLocally: Send = (client, upload) => client.ipfs('dag/import?stats=true&local-only=true', 'BlockCount', archiveOf(upload))

export function storeSteps(kuboVersion: string): readonly Step[] {
  // Older Kubos ignore that option, and pin the roots.
  const hasLocalOnly = kuboVersion.localeCompare('0.43', 'en', { numeric: true }) >= 0
  return [
    ...[true, false].flatMap(isPinned => [
      stepOf('add', isPinned, files, add),
      stepOf('REST add', isPinned, files, restAdd),
      stepOf('REST add of a CAR', isPinned, dag, restCar),
      stepOf('block/put', isPinned, block, blockPut),
      stepOf('dag/put', isPinned, client => [parent(client, [])], dagPut),
      stepOf('dag/import', isPinned, dag, dagImport)
    ]),
    stepOf('rootless dag/import', false, dag, importWithoutRoots),
    ...(hasLocalOnly ? [stepOf('local-only dag/import', false, dag, importLocally)] : []),
    { name: 'object/patch', family: 'upload without a pin', isForCustomers: false, run: patch }
  ]
}

/** Runs a call that uploads, and enters what it has confirmed. */
export async function store(client: Client, upload: Upload, isPinned: boolean, call: () => Promise<string>): Promise<void> {
  const { ledger } = client.world
  const [root, sent, beganAt] = [upload[0].content, upload.map(({ content }) => content), Date.now()]
  using _used = ledger.use(partsOf(root))
  if (isPinned) await client.pin(root, call, { sent })
  else await client.record(root, call)
  for (const part of sent) {
    ledger.of(part).uploadedAt.set(client.member, beganAt)
    if (!isPinned) beginGrace(client, part, beganAt)
  }
}

/** Mostly a new file, and sometimes one that has become garbage. Most files are small, and some take many seconds to copy. */
export function file({ world, random }: Client, bytesMax: number = random.pick([2_000, 70_000, 70_000, 70_000, 400_000])): Built {
  const { ledger, pins, trash, changing } = world
  const old = random.chance(0.15) ? random.any(trash) : undefined
  const isGarbage = (content: Content) =>
    ledger.of(content).debts.size + ledger.of(content).users === 0 &&
    ![...pins.keys(), ...changing].some(root => partsOf(root).includes(content))
  const isRepeated = old?.kind === 'file' && old.fileBytes <= bytesMax && ledger.of(old).uploadedAt.size > 0 && isGarbage(old)
  const built = isRepeated ? buildFile(old.name, old.fileBytes) : buildFile(world.newName('file'), random.between(bytesMax / 2, bytesMax))
  return { ...built, content: ledger.intern(built.content) }
}

export function filesOf(upload: readonly Built[]): FormData {
  const form = new FormData()
  for (const { content } of upload) if (content.kind === 'file') formOf(bytesOf(content.name, content.fileBytes), content.name, form)
  return form
}

/** Bounds the DAGs, which would otherwise grow with each link. */
export function isLinkable(content: Content): boolean {
  return content.treeBytes < 1_000_000 && partsOf(content).length <= 5
}

function stepOf(name: string, isPinned: boolean, build: (client: Client) => Upload, send: Send): Step {
  return {
    name: isPinned ? name : `${name} without a pin`,
    family: isPinned ? 'upload' : 'upload without a pin',
    isForCustomers: true,
    async run(client) {
      const upload = build(client)
      if (!client.canPin(upload[0].content)) return false
      await store(client, upload, isPinned, () => send(client, upload, isPinned))
      return true
    }
  }
}

async function patch(client: Client): Promise<boolean> {
  const { ledger, newName } = client.world
  const base = client.chooseOwed(content => content.kind === 'folder' && isLinkable(content))
  const link = client.chooseOwed(content => content.kind !== 'node' && isLinkable(content))
  if (base === undefined || link === undefined) return false
  using _used = ledger.use([...partsOf(base), ...partsOf(link)])
  const [name, links, beganAt] = [newName('folder'), [...base.links, link], Date.now()]
  const { Hash: cid } = JSON.parse(await client.ipfs(`object/patch/add-link?arg=${base.cid}&arg=${name}&arg=${link.cid}`, 'Hash'))
  const root = ledger.intern({ cid, kind: 'folder', name, links, fileBytes: 0, treeBytes: treeBytesOf(links) })
  await client.record(root, async () => beginGrace(client, root, beganAt))
  return true
}

function beginGrace({ world, member, isCustomer, step }: Client, root: Content, beganAt: number): void {
  // An import that asks for pins may go to another member, before anybody knows that it has no root.
  const mayBeNearlyFull = member.isNearlyFull || step.startsWith('rootless')
  const expiresAt = beganAt + (isCustomer && mayBeNearlyFull ? minuteMs : hourMs)
  world.ledger.begin({ reason: 'stored without a pin', root, parts: [root], expiresAt })
}

function block(client: Client): Upload {
  return [client.random.chance(0.6) ? file(client, chunkBytes) : parent(client, [])]
}

function files(client: Client): Upload {
  if (client.random.chance(0.7)) return [file(client)]
  const children = [file(client), file(client, 2_000)].filter((one, at, all) => at === 0 || one.content !== all[0]?.content)
  const links = children.map(({ content }) => content)
  const built = buildParent('folder', client.world.newName('folder'), links)
  return [{ ...built, content: client.world.ledger.intern(built.content) }, ...children]
}

function dag(client: Client): Upload {
  const child = file(client)
  return client.random.chance(0.4) ? [child] : [parent(client, [child.content]), child]
}

/** A folder or a node that links to `children`, and to earlier content. */
function parent(client: Client, children: readonly Content[]): Built {
  const { random, world } = client
  const fits = (kind: Content['kind']) => (content: Content) => isLinkable(content) && (kind === 'node' || content.kind !== 'node')
  // A folder has no name in its block. With a new child it is sure to be new.
  const kind = children.length > 0 && random.chance(0.7) ? 'folder' : 'node'
  const earlier = Array.from({ length: random.between(1, 3) }, () => client.chooseOwed(fits(kind)) ?? []).flat()
  const built = buildParent(kind, world.newName(kind), [...new Set([...children, ...earlier])])
  return { ...built, content: world.ledger.intern(built.content) }
}

function archiveOf(upload: Upload): FormData {
  return formOf(carOf([upload[0].content.cid], upload))
}

/** The steps that make many changes at once: uploads of many files, and uploads of the same bytes at several members. */

import type { Random } from '../sim/random.ts'
import { streamOf } from '../support/stream.ts'
import { CallError, Client, type Step, type World } from './client.ts'
import { type Built, buildFile } from './contents.ts'
import { addOptions, file, filesOf, store, type Upload } from './store-steps.ts'

const filesMax = 150
const callersMax = 36

export const burstSteps: readonly Step[] = [
  {
    name: 'add of many files',
    family: 'burst',
    isForCustomers: false,
    run: client => addMany(client, manyFiles(client.world, client.random))
  },
  { name: 'add of the same bytes', family: 'burst', isForCustomers: false, run: addEverywhere },
  { name: 'unpin of many files', family: 'removal', isForCustomers: false, run: removeMany }
]

export function manyFiles({ ledger, newName }: World, random: Random): readonly Built[] {
  return Array.from({ length: random.between(filesMax / 3, filesMax) }, () => buildFile(newName('file'), 100)).map(built => ({
    ...built,
    content: ledger.intern(built.content)
  }))
}

/** Each file is a root. Only the last one is owed, because the other steps would otherwise work on little else. */
export async function addMany(client: Client, files: readonly Built[]): Promise<boolean> {
  const { ledger, batches } = client.world
  const [last, others] = [files.at(-1) as Built, files.slice(0, -1).map(({ content }) => content)] // There are many.
  for (const content of others) ledger.note(content, `an upload of many files begins at ${client.member.name}`)
  client.step = 'add of many files'
  try {
    await store(client, [last], true, () => client.ipfs(`add?${addOptions}`, last.content.cid, filesOf(files)))
  } finally {
    batches.push(others)
  }
  return true
}

async function removeMany(client: Client): Promise<boolean> {
  const { batches, ledger } = client.world
  const batch = batches.shift()
  if (batch === undefined) return false
  for (const content of batch) ledger.note(content, 'its pin is removed with many others')
  try {
    const outcomes = await Array.fromAsync(
      client.member.daemon.client.changePins(streamOf(batch.map(({ cid }) => ({ cid, options: null }))))
    )
    // An upload that has failed may not have pinned all of them.
    const failed = outcomes.find(({ isDone, fault }) => !isDone && fault !== 'not_pinned')
    if (failed) throw new Error(failed.error)
  } catch (cause) {
    batches.push(batch)
    throw new CallError(String(cause), { cause })
  }
  return true
}

async function addEverywhere(client: Client): Promise<boolean> {
  const { world, random } = client
  const upload: Upload = [file(client, 2_000)]
  const { content } = upload[0]
  if (!client.canPin(content)) return false
  const members = [
    client.member,
    ...Array.from({ length: random.between(callersMax / 2, callersMax) }, () => world.cluster.anyRunning(random))
  ]
  await store(client, upload, true, async () => {
    const calls = members.map(member => new Client(world, random, member).ipfs(`add?${addOptions}`, content.cid, filesOf(upload)))
    await Promise.allSettled(calls)
    return (await Promise.all(calls)).join('')
  })
  return true
}

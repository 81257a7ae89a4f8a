/** The content and the files that the script uses. They are the same in every run. */
import { mkdir, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { gzipSync } from 'node:zlib'
import { generateKeyPairFromSeed, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import type { TestKubo } from '../../support/kubo.ts'

/** Files that only the source has. `$one` is the CID of the first, and so on. */
const sourceFiles = ['one', 'two', 'three', 'four', 'five', 'six', 'banned']
/** Files that no node has. Each slow step has its own, so that they do not wait for each other. */
const missingFiles = ['missing', 'missing1', 'missing2', 'missing3', 'missing4', 'missing5', 'missing6', 'missing7']
/** The names of the CIDs that no Kubo can pin. */
export const unavailable = [...missingFiles, 'dangling']

/** Adds content to the source, and writes files into the working folder. @returns the CIDs by their names */
export async function prepareInputs(folder: string, source: TestKubo): Promise<ReadonlyMap<string, string>> {
  const cids = new Map([
    ...(await add(source, 'pin=false', sourceFiles)),
    ...(await add(source, 'only-hash=true', missingFiles)),
    ...(await add(source, 'pin=false&cid-version=1', ['modern'])),
    ...(await add(source, 'pin=false&wrap-with-directory=true', ['leaf'])),
    ...(await add(source, 'pin-name=of-kubo', ['kept']))
  ])
  const cid = (name: string) => cids.get(name) ?? ''
  const dangling = JSON.stringify({ link: { '/': cid('missing5') } })
  const form = new FormData()
  form.append('file', new Blob([dangling]))
  cids.set('dangling', JSON.parse((await source.call('dag/put', form)).text).Cid['/'])
  const exported = await fetch(`${source.url}/api/v0/dag/export?arg=${cid('tree')}`, { method: 'POST' })
  const car = Buffer.from(await exported.arrayBuffer())
  const key = async (seed: number) => privateKeyToProtobuf(await generateKeyPairFromSeed('Ed25519', new Uint8Array(32).fill(seed)))
  const files = {
    'a.txt': 'the first upload\n',
    'b.txt': 'the second upload\n',
    'with space.txt': 'a file with a space in its name\n',
    'empty.txt': '',
    'large.bin': Buffer.from(Array.from({ length: 60_000 }, (_, line) => `line ${line}\n`).join('')),
    'site/index.html': '<h1>The first version</h1>\n',
    'site/docs/page.html': '<p>A page</p>\n',
    'site/.hidden': 'a hidden file\n',
    'next-site/index.html': '<h1>The second version</h1>\n',
    'node.json': JSON.stringify({ title: 'a node', link: { '/': cid('one') } }),
    'dangling.json': dangling,
    'tree.car': car,
    'cut.car': car.subarray(0, -5),
    'site.key': await key(20),
    'other.key': await key(21),
    passphrase: 'the passphrase of the backup\n',
    ...importFiles(cid)
  }
  for (const [name, content] of Object.entries(files)) {
    await mkdir(dirname(join(folder, name)), { recursive: true })
    await writeFile(join(folder, name), content)
  }
  return cids
}

/** Each file has a pin that exists when it is imported, `$one`, and most have another. */
function importFiles(cid: (name: string) => string): Record<string, string | Uint8Array> {
  const lines = (...values: readonly object[]) => values.map(value => `${JSON.stringify(value)}\n`).join('')
  const [one, two] = [cid('one'), cid('two')]
  const options = { replication_factor_min: 2, replication_factor_max: 2, metadata: { from: 'file' }, expire_at: '2090-01-01T00:00:00Z' }
  return {
    'cids.txt': `${one}\n${two}\n`,
    'cids.txt.gz': gzipSync(`${one}\r\nipfs://${two}\r\n`),
    'cids.json': JSON.stringify([one, two]),
    'pin-ls.txt': `${one} recursive listed\n${two} direct\n`,
    'table.csv': `cid,name\n${one},from a table\n${two},"second, quoted"\n`,
    'names.ndjson': lines({ cid: one, name: 'renamed' }, { cid: two, name: 'second' }),
    'names.json': JSON.stringify([{ cid: one, name: 'in an array' }], null, 2),
    'options.ndjson': lines({ cid: one, name: 'with options', ...options }, { cid: two, name: 'without options' }),
    'titled.csv': `Pins of the archive,\r\n,\r\ncid,name\r\n${one},from a table\r\n`,
    'pinata.json': JSON.stringify({ count: 1, rows: [{ ipfs_pin_hash: one, size: 20, metadata: { name: 'from a service' } }] }),
    'broken.ndjson': `${lines({ cid: cid('three') })}{"cid":"nonsense"}\n`
  }
}

async function add(kubo: TestKubo, query: string, names: readonly string[]): Promise<readonly (readonly [string, string])[]> {
  const form = new FormData()
  for (const name of names) form.append('file', new Blob([`the content of ${name}\n`]), name)
  const { text } = await kubo.call(`add?${query}`, form)
  const added: readonly { Name: string; Hash: string }[] = JSON.parse(`[${text.trim().split('\n').join()}]`)
  // Only a wrapping folder has no name.
  return added.map(({ Name, Hash }) => [Name || 'tree', Hash])
}

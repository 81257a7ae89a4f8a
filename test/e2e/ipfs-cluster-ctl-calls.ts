/** Every command of `ipfs-cluster-ctl` with its usual flags, in an order that makes sense: played to any cluster, it gives the answers. */

import { execFile } from 'node:child_process'
import { mkdir, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { JsonDocuments } from '../../src/pin-files/json-documents.ts'
import { socketAddressOf, urlOf } from '../../src/text/address.ts'
import { linesOf, normaliser } from '../support/answers.ts'
import type { Machine, RunningCluster } from '../support/go-cluster.ts'
import { ipfsClusterFolder } from '../support/optional-programs.ts'
import { until } from '../support/until.ts'

interface Outcome {
  readonly exitCode: number
  readonly stdout: string
  readonly stderr: string
}

/** Content that one Kubo has and nobody pins. @returns its CID */
export async function content({ kubo }: Machine, text: string): Promise<string> {
  const form = new FormData()
  form.append('file', new Blob([text]))
  const { text: answer } = await kubo.call('add?pin=false', form)
  return String(JSON.parse(answer).Hash)
}

/** The blocks under `cid` as a CAR file. */
export async function archiveOf({ kubo }: Machine, cid: string): Promise<Buffer<ArrayBuffer>> {
  return Buffer.from(await (await fetch(`${kubo.url}/api/v0/dag/export?arg=${cid}`, { method: 'POST' })).arrayBuffer())
}

/** Until every peer has pinned them. */
export async function pinned({ rest }: Machine, cids: readonly string[]): Promise<void> {
  for (const cid of cids) {
    await until(
      `${cid} is pinned`,
      async () => {
        const answer = await fetch(`${urlOf(socketAddressOf(rest))}/pins/${cid}`)
        const { peer_map: peers } = (await answer.json()) as { peer_map: Readonly<Record<string, { readonly status: string }>> }
        return Object.values(peers).every(({ status }) => status === 'pinned' || status === 'remote')
      },
      30_000
    )
  }
}

/** A CID that no node has. */
export const lost = 'bafkreifzjut3te7nhyekklss27nh3k72ysco7y32koao5eei66wof36n5e'

export class Ctl {
  readonly #cluster: RunningCluster
  readonly #normalise: (text: string) => string
  readonly #folder: string
  readonly answers = new Map<string, readonly string[]>()

  /** @param folder where the files lie that are added */
  constructor(cluster: RunningCluster, folder: string) {
    this.#cluster = cluster
    this.#normalise = normaliser(cluster)
    this.#folder = folder
  }

  run(words: readonly string[], machine = 0): Promise<Outcome> {
    const host = words.includes('--host') ? [] : ['--host', String(this.#cluster.machines[machine]?.rest)]
    return new Promise(resolve =>
      execFile(
        join(ipfsClusterFolder, 'ipfs-cluster-ctl'),
        [...host, ...words],
        { timeout: 60_000, cwd: this.#folder },
        (error, stdout, stderr) => resolve({ exitCode: error === null ? 0 : Number(error.code ?? -1), stdout, stderr })
      )
    )
  }

  /** Runs a command and keeps what it says. @param machine the number of the peer that is asked */
  async ask(words: readonly string[], machine = 0): Promise<Outcome> {
    const outcome = await this.run(words, machine)
    const { exitCode, stdout, stderr } = outcome
    const call = `${machine === 0 ? '' : `peer-${machine}: `}${this.#normalise(words.join(' '))}`
    // The client logs this only if its own timeout happens to end a poll that is in flight.
    const isChance = (line: string) => words.includes('--wait-timeout') && line.includes('reached maximum number of retries')
    const complaint = this.#normalise(stderr).split('\n')
    this.answers.set(call, [
      `exit code ${exitCode}`,
      ...printed(stdout).map(this.#normalise),
      ...complaint.filter(line => line !== '' && !isChance(line)).map(line => `stderr: ${line}`)
    ])
    return outcome
  }
}

/** Of lists the order is not promised, so what belongs together is sorted. */
function printed(text: string): readonly string[] {
  if (text.startsWith('{')) {
    const documents = new JsonDocuments()
    const found = text.split('\n').flatMap((line, at) => documents.take(line, at + 1))
    return found
      .map(({ value }) => linesOf(value).join('\n'))
      .toSorted()
      .join('\n')
      .split('\n')
  }
  if (text.startsWith('[')) return linesOf(JSON.parse(text))
  const blocks = text.trimEnd().split(/\n(?=\S)/)
  return blocks.toSorted().join('\n').split('\n')
}

/**
 * @param folder with the files that are added
 * @param site address under which the same files are served
 */
export async function playCtl(cluster: RunningCluster, { folder, site }: { folder: string; site: string }): Promise<Ctl> {
  const ctl = new Ctl(cluster, folder)
  const { machines } = cluster
  const [first, second, third] = machines
  if (first === undefined || second === undefined || third === undefined) throw new Error('there are three machines')
  const ask = (line: string, ...more: readonly string[]) => ctl.ask([...line.split(' '), ...more])
  const cids = await Promise.all(Array.from({ length: 12 }, (_, at) => content(first, `content ${at}`)))
  const [a = '', b = '', c = '', d = '', e = '', f = '', g = ''] = cids

  await writeFile(join(folder, 'site.car'), await archiveOf(first, a))

  await ask('id')
  await ask('--enc=json id')
  await ask('version')
  await ask('--enc=json version')
  await ask('peers ls')
  await ask('--enc=json peers ls')

  await ask('pin ls')
  await ask('status')
  await ask('pin add --name one --metadata a=b --metadata c=d --expire-in 2h --wait', a)
  await ask('--enc=json pin add --wait', b)
  await ask(`pin add --replication 2 --allocations ${first.id},${second.id} --wait`, c)
  await ask(`pin add --rmin 1 --rmax 1 --allocations ${third.id} --no-status -n three`, d)
  await ask(`--enc=json pin add --rmin 2 --rmax 2 --allocations ${first.id},${third.id} --no-status`, e)
  await ask('pin add --mode direct --wait', f)
  await ask('pin add --wait --wait-limit 1 --wait-timeout 20s', `/ipfs/${g}`)
  await pinned(first, [a, b, c, d, e, f, g])
  await ask('pin add --rmin 3 --rmax 2', a)
  await ask('pin add --rmin 4 --rmax 4', a)
  await ask('pin add --rmin -1 --rmax 2', a)
  await ask('pin add --mode direct', a)
  await ask('pin add not-a-cid')

  await ask('pin ls')
  await ask('--enc=json pin ls')
  await ask('pin ls --filter all')
  await ask('pin ls --filter meta-pin')
  await ask('pin ls --filter pin,shard-pin')
  await ask('pin ls --filter nothing')
  await ask('pin ls', a)
  await ask('--enc=json pin ls', d)
  await ask('pin ls', lost)

  await ask('status')
  await ask('--enc=json status')
  await ask('status --local')
  await ask('status --filter pinned')
  await ask('status --filter error,queued')
  await ask('status --filter nothing')
  await ask('status', a)
  await ask('status', d)
  await ask('--enc=json status', c)
  await ask('status --local', d)
  await ask('status', a, c)
  await ask('status', lost)
  await ask('status not-a-cid')
  await ctl.ask(['status', c], 2)

  await ask('recover', a)
  await ask('recover --local', a)
  await ask('recover', lost)
  await ask('recover --local', lost)
  await ask('recover')
  await ask('recover --local')

  await ask('pin update --wait --name new', a, cids[7] ?? '')
  await ask('pin ls', cids[7] ?? '')
  await ask('pin update --no-status --expire-in 3h', c, cids[8] ?? '')
  await ask('pin update', lost, a)
  await ask('pin rm --wait', a)
  await ask('--enc=json pin rm --no-status', b)
  await ask('pin rm', a)
  await ask('pin rm --wait --wait-timeout 10s', `/ipfs/${g}`)

  await ask('add one.txt')
  await ask(`add --name page --wait --metadata k=v --rmin 1 --rmax 2 --allocs ${first.id},${second.id}`, 'two.txt')
  await ask(`add --rmin 1 --rmax 1 --allocs ${second.id}`, 'three.txt')
  await ask('add site')
  await ask('add -r site')
  await ask('add -r --hidden site')
  await ask('add -r -w site')
  await ask('add -r -q site')
  await ask('add -r -Q site')
  await ask('--enc=json add -r site')
  await ask('--enc=json add -r --no-stream site')
  await ask('add one.txt two.txt')
  await ask('add --cid-version 1 one.txt')
  await ask('add --raw-leaves one.txt')
  await ask('add --hash blake2b-256 one.txt')
  await ask('add --chunker size-1024 --layout trickle big.bin')
  await ask('add --local --no-pin --expire-in 2h three.txt')
  await ask('add --format car site.car')
  await ask('add --format car one.txt')
  await ask('add --chunker nonsense one.txt')
  await ask(`add ${site}/two.txt`)
  await ask('add not-there')
  await ask('pin ls')

  // A metric is as old as its report, which may be from the moment in which an upload was queued.
  const outputOf = async (line: string) => (await ctl.run(line.split(' '))).stdout
  await until('no pin is left to do', async () => (await outputOf('status --filter pin_queued,pinning')) === '', 30_000)
  await until('the reports show empty queues', async () => !/pinqueue: [^0]/.test(await outputOf('health metrics pinqueue')), 60_000)
  await ask('health metrics')
  for (const metric of ['ping', 'freespace', 'pinqueue', 'tag:group', 'nothing']) await ask('health metrics', metric)
  await ask('--enc=json health metrics freespace')
  await ask('health alerts')
  await ask('health graph')
  await ask('health graph --all-ipfs-peers')
  await ask('health bandwidth')

  // The Kubo that took the upload of three.txt is no holder. It unpins only after the holder has confirmed its copy, which leaves garbage.
  const three = (await ctl.run(['add', '--no-pin', '-Q', 'three.txt'])).stdout.trim()
  await until(
    'the uploader has unpinned three.txt',
    async () => (await first.kubo.call(`pin/ls?type=recursive&arg=${three}`)).text.includes('is not pinned'),
    120_000
  )
  // What lies around depends on how content was added: only what comes from here on is compared.
  await ctl.run(['ipfs', 'gc'])
  await content(first, 'garbage')
  await ask('ipfs gc --local')
  for (const machine of machines) await content(machine, 'garbage')
  await ask('ipfs gc')
  await content(second, 'garbage')
  await ask('--enc=json ipfs gc')

  // No status may follow: some seconds after a peer has interrupted a fetch, it unpins once more, and shows that for a moment.
  await ask('pin add --wait --wait-timeout 2s', lost)
  await ask('pin rm --wait', lost)

  await ask('--enc=yaml id')
  await ask('--timeout 5 id')
  await ask('no-such-command')
  await ctl.ask(['--basic-auth', 'ann:hunter2', '--force-http', 'id'], 1)
  await ctl.ask(['--basic-auth', 'ann:wrong', '--force-http', 'id'], 1)
  await ctl.ask(['id'], 1)
  await ask('--host /ip4/127.0.0.1/tcp/1 id')
  await ask('peers rm', third.id)
  await ask('commands')
  return ctl
}

/** What is added. @returns the folder */
export async function makeFiles(folder: string): Promise<string> {
  const files = join(folder, 'files')
  await mkdir(join(files, 'site', 'sub'), { recursive: true })
  await writeFile(join(files, 'one.txt'), 'one')
  await writeFile(join(files, 'two.txt'), 'two')
  await writeFile(join(files, 'three.txt'), 'three')
  await writeFile(join(files, 'big.bin'), Buffer.alloc(400_000, 'flotilla'))
  await writeFile(join(files, 'site', 'index.html'), '<p>hello</p>')
  await writeFile(join(files, 'site', '.hidden'), 'hidden')
  await writeFile(join(files, 'site', 'sub', 'more.txt'), 'more')
  return files
}

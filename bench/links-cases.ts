/** The uploads and the faults of `links.ts`. Content goes from file to file, so its size is not limited by memory. */
import { appendFileSync, readdirSync, statfsSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Command } from '../test/support/daemon-process.ts'
import { ipfsClusterFolder } from '../test/support/optional-programs.ts'
import { flotillaOf, ipfs, type Member } from './links-member.ts'
import { shell } from './links-network.ts'

export type Case = 'file' | 'folder' | 'changed' | 'cidv1' | 'car' | 'local' | 'pin' | 'rest'

/** For each case, the upload into one Kubo that counts as one transfer of its content. */
export const baselines: Readonly<Record<Case, Case>> = {
  file: 'file',
  folder: 'folder',
  changed: 'folder',
  cidv1: 'cidv1',
  car: 'car',
  local: 'file',
  pin: 'file',
  rest: 'file'
}

/** Makes new content, or changes the last folder. @returns its path, or for `pin` its CID */
export async function prepare(name: Case, mib: number, first: Member): Promise<string> {
  const path = join(tmpdir(), baselines[name] === 'folder' ? 'folder' : 'file')
  const random = `head -c ${mib}M /dev/urandom`
  const run = (script: string) => first.host.run(['sh', '-ec', `${script}; sync -f "$1"`, 'sh', path, ipfs])
  if (name === 'changed') {
    for (const file of readdirSync(path).filter((_, at) => at % 100 === 0)) appendFileSync(join(path, file), 'more')
  } else if (name === 'folder') await run(`rm -rf "$1"; mkdir "$1"; ${random} | split -b 200K -a 5 - "$1/"`)
  else if (name === 'car')
    await run(`export IPFS_PATH="$1.repo"; "$2" init --profile test
      "$2" dag export "$(${random} | "$2" add -Q --cid-version=1)" >"$1"; rm -r "$IPFS_PATH"`)
  else await run(`${random} >"$1"`)
  return name === 'pin' ? first.ipfs('add', '-Q', '--pin=false', path) : path
}

/** What a user of the system types. The first CID in its output is the root. */
export function commandOf(name: Case, { system, address, content }: { system: string; address: string; content: string }): Command {
  const at = (port: number) => `/ip4/${address}/tcp/${port}`
  const words = name === 'pin' ? ['pin', 'add', content] : ['add', '-Q', '-r', ...(name === 'cidv1' ? ['--cid-version=1'] : []), content]
  if (system === 'ipfs-cluster')
    return [
      join(ipfsClusterFolder, 'ipfs-cluster-ctl'),
      '--host',
      at(9094),
      ...(name === 'car' ? ['add', '-Q', '--format=car', content] : words)
    ]
  if (name === 'rest') return [process.execPath, flotillaOf(system), '--host', at(9094), ...words]
  return [ipfs, '--api', at(system === 'kubo' ? 5001 : 9095), ...(name === 'car' ? ['dag', 'import', content] : words)]
}

interface Scene {
  readonly victim: Member
  readonly members: readonly Member[]
  readonly mbit: number
}

interface Fault {
  begin(scene: Scene): unknown
  end(scene: Scene): unknown
}

export const faults: Readonly<Record<string, Fault>> = {
  killed: {
    begin: ({ victim }) => victim.kill(),
    end: ({ victim, members }) => victim.start(members.filter(member => member !== victim))
  },
  frozen: { begin: ({ victim }) => signal(victim, 'SIGSTOP'), end: ({ victim }) => signal(victim, 'SIGCONT') },
  full: { begin: ({ victim }) => fillDisk(victim), end: ({ victim }) => shell('mount -o remount,size=50% "$1"', victim.kuboFolder) },
  slow: slowerBy(10),
  half: slowerBy(2),
  gc: { begin: ({ victim }) => victim.askKubo('repo/gc?silent=true'), end: () => {} }
}

function slowerBy(factor: number): Fault {
  return { begin: ({ victim, mbit }) => victim.host.limit(mbit / factor), end: ({ victim, mbit }) => victim.host.limit(mbit) }
}

function signal({ daemons }: Member, name: NodeJS.Signals): void {
  for (const daemon of daemons) daemon.signal(name)
}

/** Kubo stands still meanwhile, because a file system cannot shrink below what it holds. The margin is for writes that are under way. */
function fillDisk({ kubo, kuboFolder }: Member): void {
  kubo?.signal('SIGSTOP')
  const { blocks, bfree, bsize } = statfsSync(kuboFolder)
  shell(`mount -o remount,size=${(blocks - bfree) * bsize + 2 ** 20} "$1"`, kuboFolder)
  kubo?.signal('SIGCONT')
}

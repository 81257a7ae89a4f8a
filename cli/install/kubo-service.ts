/** Plans the Kubo of a new member: a service of its own, or one that already runs and is only checked. */
import { existsSync, type StatsFs } from 'node:fs'
import { mkdir, readdir, realpath, stat, statfs } from 'node:fs/promises'
import { basename, dirname, join, resolve } from 'node:path'
import { cannotStart, invalid, messageOf } from '../../src/errors.ts'
import { readIfExists } from '../../src/runtime/files.ts'
import { authorizationOf } from '../../src/secret.ts'
import { kuboAddress } from '../../src/text/address.ts'
import type { Config } from '../config/config.ts'
import { inHome } from '../config/environment.ts'
import { HttpClient } from '../http-client.ts'
import { sizeOrDash } from '../output.ts'
import { type Machine, type Step, userSteps } from './machine.ts'
import { kuboProgramSteps, requireSupportedKubo } from './programs.ts'
import { unitFileOf, unitState, writeUnitFile } from './units.ts'

const defaultContent = '/var/lib/ipfs'
const useRunningKubo = 'to use a Kubo that already runs, pass its RPC address, as in --kubo 127.0.0.1:5001'
/** The addresses of a new repository. */
const kuboPorts = [
  { port: 5001, host: '127.0.0.1' },
  { port: 4001, host: '0.0.0.0' },
  { port: 8080, host: '127.0.0.1' }
]
/** The rest is for the overhead of the file system, which Kubo does not count. */
const storageShare = 0.9
const freeBytesMin = 1e9
/** Each block of Kubo takes an inode and at least 4 KiB. With up to twice that for each inode, hardly any content runs out of inodes first. */
const bytesPerInodeMax = 8_192

/** The content folder of an earlier installation. `undefined` if none has set up a Kubo. */
export async function installedContent(machine: Machine): Promise<string | undefined> {
  const text = await readIfExists(dropInOf(machine))
  return text === undefined ? undefined : (/^Environment=IPFS_PATH=(.*)$/m.exec(text)?.[1] ?? `${machine.root}${defaultContent}`)
}

/** Whether no installation has made a repository yet. An interrupted one may have chosen its folder. */
export async function lacksOwnRepository(machine: Machine): Promise<boolean> {
  const folder = await installedContent(machine)
  return folder === undefined || !existsSync(join(folder, 'config'))
}

/** Everything before Kubo's unit. @param content the value of `--content` @throws ClusterError `cannot_start`, `invalid` */
export async function kuboSteps(machine: Machine, content: string | undefined): Promise<readonly Step[]> {
  const installed = await installedContent(machine)
  const folder = await realFolder(content ?? installed ?? `${machine.root}${defaultContent}`)
  const { exists, isRunning } = await unitState(machine, 'ipfs')
  if (installed !== undefined && installed !== folder)
    throw cannotStart(`the content is in ${installed}: leave out --content, or stop Kubo, move that folder, and edit ${dropInOf(machine)}`)
  if (installed === undefined && exists) throw cannotStart(`this machine already has an ipfs.service: ${useRunningKubo}`)
  if (!isRunning && !existsSync(join(folder, 'config')))
    for (const { port, host } of kuboPorts)
      if (!(await machine.isPortFree(port, host)))
        throw cannotStart(`Kubo needs port ${port}, which is in use: stop the program that "ss -ltnp" shows, or, ${useRunningKubo}`)
  if (installed !== undefined && !existsSync(folder))
    throw cannotStart(`${folder} is missing: mount its disk, or on a new disk run "install -d -o ipfs -m 700 ${folder}"`)
  const storage = installed === undefined ? [await storageStep(machine, folder)] : []
  return [...(await kuboProgramSteps(machine)), ...(await userSteps(machine, 'ipfs')), ...storage]
}

/** What to say about the disk of a new repository. It can still be formatted again. */
export async function diskNotes(machine: Machine, content: string | undefined): Promise<readonly string[]> {
  if ((await installedContent(machine)) !== undefined) return []
  const folder = await realFolder(content ?? `${machine.root}${defaultContent}`)
  return inodeNotes(folder, await statfs(existsSync(folder) ? folder : dirname(folder)))
}

export function inodeNotes(
  folder: string,
  { bavail, bsize, files, ffree }: Pick<StatsFs, 'bavail' | 'bsize' | 'files' | 'ffree'>
): readonly string[] {
  const bytesPerInode = (bavail * bsize * storageShare) / Math.max(1, ffree)
  if (files === 0 || bytesPerInode <= bytesPerInodeMax) return []
  const limit = `The disk of ${folder} has inodes for ${ffree.toLocaleString('en')} blocks, and each file takes at least one.`
  const way = 'For such content, use a disk with XFS, or one made by "mkfs.ext4 -i 4096".'
  return [`${limit} If files average less than ${sizeOrDash(Math.round(bytesPerInode))}, the inodes end before the space does. ${way}`]
}

/** @throws ClusterError `cannot_start` unless the Kubo of this configuration answers */
export async function requireRunningKubo({ ipfsConnector, flotilla }: Config): Promise<void> {
  const address = ipfsConnector.ipfshttp.nodeMultiaddress
  const { origin, socketPath } = kuboAddress(address)
  const headers = flotilla.kuboAuthorization ? { authorization: authorizationOf(flotilla.kuboAuthorization.reveal()) } : {}
  await using http = new HttpClient({ silenceMs: 10_000, socketPath, variables: {} })
  const { statusCode, body } = await http.request({ origin, path: '/api/v0/id', method: 'POST', headers }).catch(error => {
    throw cannotStart(`no Kubo answers at ${address} (${messageOf(error)}): start it, or correct --kubo`, error)
  })
  const [, version] = /"AgentVersion": ?"(?:kubo|go-ipfs)\/([^/"]+)/.exec(await body.text()) ?? []
  if (statusCode === 401 || statusCode === 403)
    throw cannotStart(`the Kubo at ${address} needs a login: set CLUSTER_FLOTILLA_KUBOAUTHORIZATION to a secret of its API.Authorizations`)
  if (version === undefined) throw cannotStart(`${address} is not the RPC API of a Kubo: pass the address in its Addresses.API`)
  requireSupportedKubo(version)
}

async function storageStep(machine: Machine, folder: string): Promise<Step> {
  await requireUsable(machine, folder)
  await requireMounted(machine, folder)
  const { bavail, bsize } = await statfs(existsSync(folder) ? folder : dirname(folder))
  const freeBytes = bavail * bsize
  if (freeBytes < freeBytesMin)
    throw cannotStart(
      `the disk of ${folder} has only ${sizeOrDash(freeBytes)} free, and Kubo needs ${sizeOrDash(freeBytesMin)}: choose another with --content`
    )
  const megabytes = Math.floor((freeBytes * storageShare) / 1e6)
  const dropIn = [
    '# "flotilla install" has written this file once, and does not change it.',
    '[Unit]',
    `RequiresMountsFor=${folder}/blocks`,
    '[Service]',
    `Environment=IPFS_PATH=${folder}`,
    `Environment=STORAGE_MAX=${megabytes}MB`,
    '# If the disk is missing, the service fails instead of getting an empty folder.',
    'StateDirectory=',
    `BindPaths=${folder}`
  ]
  return {
    text: `Keep up to ${sizeOrDash(megabytes * 1e6)} of content in ${folder}`,
    async apply() {
      // The peer runs as another user, and measures the blocks. Kubo itself hides its keys from others.
      await mkdir(folder, { recursive: true, mode: 0o755 })
      await machine.run(['chown', 'ipfs:', folder])
      await writeUnitFile(dropInOf(machine), `${dropIn.join('\n')}\n`)
    }
  }
}

/** Otherwise the folder would be made on the disk below, and systemd would then mount the right one over it. */
async function requireMounted(machine: Machine, folder: string): Promise<void> {
  // findmnt fails for an empty list.
  const targetsIn = async (table: string) =>
    (await machine.run(['findmnt', table, '--list', '--output=TARGET']).catch(() => '')).split('\n')
  const mounted = await targetsIn('--kernel')
  const missing = (await targetsIn('--fstab')).find(
    target => target !== '' && `${folder}/`.startsWith(`${target}/`) && !mounted.includes(target)
  )
  if (missing !== undefined) throw cannotStart(`the disk for ${folder} is not mounted: run "mount ${missing}"`)
}

async function requireUsable({ root }: Machine, folder: string): Promise<void> {
  const path = folder.slice(root.length)
  if (/[^\p{L}\p{N}_./@+-]/u.test(path))
    throw invalid(`systemd would misread the path ${folder}: choose one with only letters, digits and _./@+-`)
  if (/^\/(tmp|var\/tmp|run|dev)(\/|$)/.test(path)) throw invalid(`the system deletes files in ${folder}: choose a permanent folder`)
  if (existsSync(folder) && !(await stat(folder)).isDirectory()) throw invalid(`${folder} is a file: pass a folder with --content`)
  const entries = existsSync(folder) ? await readdir(folder) : []
  if (entries.some(name => name !== 'lost+found'))
    throw cannotStart(`${folder} is not empty: pass a new folder with --content, or, ${useRunningKubo}`)
  // The service sees an empty file system in place of the home folders, so their permissions do not matter.
  if (/^\/(home|root)\//.test(path)) return
  for (let above = dirname(path); above !== '/'; above = dirname(above))
    if (((await stat(root + above)).mode & 0o001) === 0)
      throw cannotStart(`the user ipfs could not enter ${above}: run "chmod o+x ${above}"`)
}

/** systemd finds the disk of a folder only by a path without links. */
async function realFolder(given: string): Promise<string> {
  if (given.trim() === '') throw invalid('--content is empty: expected a folder, such as /mnt/disk/ipfs')
  const path = resolve(inHome(given))
  if (existsSync(path)) return realpath(path)
  if (!existsSync(dirname(path))) throw cannotStart(`${dirname(path)} does not exist: mount its disk, or create it`)
  return join(await realpath(dirname(path)), basename(path))
}

function dropInOf(machine: Machine): string {
  return `${unitFileOf(machine, 'ipfs')}.d/content.conf`
}

/** Checks that the services will find and may run Node.js, flotilla and Kubo. They have neither the PATH nor the rights of the caller. */
import { existsSync, realpathSync } from 'node:fs'
import { copyFile, mkdir, open, rename } from 'node:fs/promises'
import { dirname } from 'node:path'
import { cannotStart, messageOf } from '../../src/errors.ts'
import { kuboShortcoming } from '../../src/kubo/versions.ts'
import { ownVersion } from '../own-version.ts'
import { downloadKubo } from '../up/kubo/download.ts'
import { findKubo, kuboVersion } from '../up/kubo-binary.ts'
import { type Machine, type Step, servicePath } from './machine.ts'

/** `ProtectHome` and `PrivateTmp` hide these folders from the services. */
const hidden = /^\/(home|root|run\/user|tmp|var\/tmp)\//
const installPackage = 'install this package for all users, with "npm install --global --prefix /usr/local" as root'

/** @throws ClusterError `cannot_start` */
export async function requireFlotilla(machine: Machine): Promise<void> {
  const installNode = `install Node.js for all users, or copy this one with "sudo install ${process.execPath} /usr/local/bin/node"`
  for (const [name, advice] of Object.entries({ node: installNode, flotilla: installPackage }))
    if (serviceProgram(machine, name, advice) === undefined) throw cannotStart(`a service would not find the program ${name}: ${advice}`)
  const version = await machine.run(['flotilla', '--version'], { isUnprivileged: true }).catch(error => {
    const advice = 'the Node.js for all users must be recent enough, and it and this package must be readable by all'
    throw cannotStart(`a service cannot run flotilla (${messageOf(error)}): ${advice}`, error)
  })
  if (version !== ownVersion()) throw cannotStart(`a service would run flotilla ${version}, and this is ${ownVersion()}: ${installPackage}`)
}

/** @throws ClusterError `cannot_start` */
export async function kuboProgramSteps(machine: Machine): Promise<readonly Step[]> {
  const target = `${machine.root}/usr/local/bin/ipfs`
  const installed = serviceProgram(machine, 'ipfs', 'replace the link by a copy')
  const found = installed ?? (await findKubo())
  if (found === undefined)
    return [{ text: `Download Kubo ${kuboVersion} to ${target}`, apply: async () => copyProgram(await download(), target) }]
  requireSupportedKubo(await machine.run([found, 'version', '--number'], { isUnprivileged: found === installed }))
  return found === installed ? [] : [{ text: `Copy ${found} to ${target}`, apply: () => copyProgram(found, target) }]
}

export function requireSupportedKubo(version: string): void {
  const shortcoming = kuboShortcoming(version)
  if (shortcoming?.isSupported === false) throw cannotStart(`${shortcoming.text}. ${shortcoming.advice}`)
}

/** The program that a service finds under this name. @throws ClusterError `cannot_start` if it is a link into a hidden folder */
function serviceProgram({ root }: Machine, name: string, advice: string): string | undefined {
  const path = servicePath.map(folder => `${root}${folder}/${name}`).find(existsSync)
  const target = path && realpathSync(path).slice(root.length)
  if (target && hidden.test(target)) throw cannotStart(`${path} leads to ${target}, which a service may not read: ${advice}`)
  return path
}

function download(): Promise<string> {
  return downloadKubo({}).catch(error => {
    throw cannotStart(`Kubo cannot be downloaded (${messageOf(error)}): install it so that "ipfs" is on PATH, and run this again`, error)
  })
}

async function copyProgram(source: string, target: string): Promise<void> {
  const partial = `${target}.partial`
  await mkdir(dirname(target), { recursive: true })
  await copyFile(source, partial)
  await using file = await open(partial)
  await file.chmod(0o755)
  await file.sync()
  await rename(partial, target)
}

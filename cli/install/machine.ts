/** What an installation needs of the operating system. Tests replace it, because they have no systemd. */
import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { promisify } from 'node:util'
import { cannotStart, messageOf } from '../../src/errors.ts'
import { isPortFree } from '../probe.ts'

export interface Machine {
  /** Precedes every absolute path. It is empty except in tests. */
  readonly root: string
  /** Runs a program with the PATH of a service. @returns its output @throws ClusterError `cannot_start` */
  run(words: readonly string[], options?: { readonly isUnprivileged?: boolean }): Promise<string>
  isPortFree(port: number, host: string): Promise<boolean>
}

/** One change of the machine. It can be interrupted at any point, and is then planned again by the next run. */
export interface Step {
  /** In the imperative, without a full stop. */
  readonly text: string
  apply(): Promise<unknown>
}

/** The PATH that systemd gives to services. */
export const servicePath = ['/usr/local/sbin', '/usr/local/bin', '/usr/sbin', '/usr/bin', '/sbin', '/bin']
const nobody = { uid: 65_534, gid: 65_534 }

/** @throws ClusterError `cannot_start` if nothing can be installed here */
export function thisMachine(): Machine {
  if (!existsSync('/run/systemd/system'))
    throw cannotStart('this machine does not run systemd: use "flotilla init" and "flotilla daemon", or the Docker image')
  if (process.getuid?.() !== 0) throw cannotStart('only root can check and install the services: run this command with sudo')
  // With a stricter mask of the caller, the services could not read what is installed.
  process.umask(0o022)
  return { root: '', run, isPortFree }
}

async function run([program = '', ...words]: readonly string[], { isUnprivileged = false } = {}): Promise<string> {
  try {
    const options = { cwd: '/', env: { PATH: servicePath.join(':'), HOME: '/' }, ...(isUnprivileged && nobody) }
    return (await promisify(execFile)(program, words, options)).stdout.trim()
  } catch (error) {
    const [reason] = (error as { readonly stderr?: string }).stderr?.trim().split('\n') ?? []
    throw cannotStart(`"${[program, ...words].join(' ')}" failed: ${reason || messageOf(error)}`, error)
  }
}

export async function userSteps(machine: Machine, name: string): Promise<readonly Step[]> {
  const has = (database: string): Promise<boolean> => machine.run(['getent', database, name]).then(Boolean, () => false)
  if (await has('passwd')) return []
  const group = (await has('group')) ? ['--gid', name] : ['--user-group']
  const words = ['useradd', '--system', ...group, '--home-dir', `/var/lib/${name}`, '--shell', '/usr/sbin/nologin', name]
  return [{ text: `Create the user ${name}`, apply: () => machine.run(words) }]
}

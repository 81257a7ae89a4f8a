/** `flotilla install`: makes this machine a production member, with systemd services for the peer and its Kubo. */
import { isIP } from 'node:net'
import { resolve } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClusterError, cannotStart, invalid, messageOf, tryParse } from '../../src/errors.ts'
import { kuboAddress, kuboHostAndPort } from '../../src/text/address.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import type { Multiaddr } from '../../src/types.ts'
import { command } from '../command.ts'
import { environment } from '../config/environment.ts'
import { withValuesOfFiles } from '../config/file.ts'
import { joinOption, profileOption } from '../config/new-config.ts'
import { readInvitation } from '../folder/invitation-file.ts'
import { noteWrapped, printJson, printLines, shellWord } from '../output.ts'
import { isReady, type ProbedServer, probe } from '../probe.ts'
import { type Machine, type Step, thisMachine } from './machine.ts'
import { type InstallOptions, type Plan, planInstallation } from './plan.ts'
import { unitFailureOf, unitState } from './units.ts'

export const installCommand = command({
  builder: parser =>
    parser
      .option('join', joinOption)
      .option('content', { type: 'string', path: 'folder', describe: "New or empty folder for Kubo's repository [default: /var/lib/ipfs]" })
      .option('kubo', { type: 'string', describe: 'RPC address of a Kubo that already runs; it is used and not changed' })
      .option('profile', profileOption)
      .option('dry-run', { type: 'boolean', default: false, describe: 'Check the machine and list the steps, but change nothing' })
      .conflicts('kubo', 'content')
      .hide('host')
      .example('sudo $0 install --content /mnt/disk/ipfs', 'the first machine of a cluster')
      .example('sudo $0 install --join -', 'a further machine: paste the output of "flotilla peers add"')
      .epilogue('Run it again to continue after an interruption, or after an upgrade of the package. It keeps all data and edited files.'),
  async handler({ json, join, content, kubo, profile, 'dry-run': isDryRun }) {
    const address = kubo === undefined ? undefined : rpcAddressOf(kubo)
    const machine = thisMachine()
    const variables = await withValuesOfFiles(environment())
    const options = { invitation: await readInvitation(join, variables), kubo: address, content, profile, variables }
    const plan = await planInstallation(machine, options)
    const { steps, notes, config } = plan
    notes.forEach(noteWrapped)
    if (!isDryRun) {
      for (const step of steps) await apply(step)
      await untilReady(machine, plan)
    }
    const texts = steps.map(({ text }) => text)
    if (json) printJson({ dry_run: isDryRun, steps: texts, notes: [...notes] })
    else if (!isDryRun) printLines([`${config.cluster.peername} is ready, and starts with this machine.`, '', ...nextSteps(options)])
    else if (steps.length === 0) printLines(['The installation is up to date.'])
    else printLines(['All checks have passed. Without --dry-run, these steps follow:', ...texts.map(text => `- ${text}`)])
  }
})

const waitMinutes = 5
const pollMs = 1_000
/** The figures in a reason for waiting change all the time. */
const reasonIntervalMs = 15_000

async function apply(step: Step): Promise<void> {
  noteWrapped(`- ${step.text}`)
  await step.apply().catch(error => {
    throw error instanceof ClusterError ? error : cannotStart(`this step failed (${messageOf(error)}): fix that, and run this again`, error)
  })
}

async function untilReady(machine: Machine, { config, services }: Plan): Promise<void> {
  const { restapi } = config.api
  const [address] = restapi?.httpListenMultiaddress ?? []
  if (address === undefined)
    throw cannotStart('the peer is installed, but has no REST API at which to check it: see "journalctl -eu flotilla"')
  const server = { address, speaksHttps: restapi?.sslCertFile !== '' }
  const startMs = performance.now()
  let explainedMs = startMs
  noteWrapped('- Wait until the peer can take pins')
  while (!(await isReady(server))) {
    for (const name of services) if ((await unitState(machine, name)).hasFailed) throw await unitFailureOf(machine, name)
    if (performance.now() - startMs > waitMinutes * 60_000)
      throw cannotStart(`the peer is not ready after ${waitMinutes} minutes, and keeps trying: ${await reasonForWaiting(server)}`)
    if (performance.now() - explainedMs > reasonIntervalMs) {
      noteWrapped(`Waiting: ${await reasonForWaiting(server)}`)
      explainedMs = performance.now()
    }
    await sleep(pollMs)
  }
}

async function reasonForWaiting(server: ProbedServer): Promise<string> {
  const response = await probe(server, '/health/overview').catch(() => undefined)
  if (response?.status === 401) return 'with a login, "flotilla health" shows the reason'
  const { message, problems } = tryParse(() => JSON.parse(response?.body ?? '')) ?? {}
  return message ?? problems?.[0] ?? 'the peer is starting'
}

export function nextSteps({ kubo, content, profile }: InstallOptions): readonly string[] {
  // An invitation carries neither option, so without them the next machine would keep its content on the system disk.
  const sameOptions = [...(content ? ['--content', shellWord(resolve(content))] : []), ...(profile ? ['--profile', profile] : [])]
  // With `-i`, the commands find the token that the tutorial names in the profile of root.
  return [
    'To see the cluster:   sudo -i flotilla status',
    'To add a machine:     sudo -i flotilla peers add',
    ['  and there:          sudo flotilla install --join -', ...sameOptions].join(' '),
    ...(kubo ? ['To replicate the pins that Kubo already has:', `  sudo -i flotilla state import --keep-existing --from ${kubo}`] : []),
    'With three machines, add a login, a backup and alerts: see docs/production.md.'
  ]
}

/** @param text a multiaddress, a URL, or host and port @throws ClusterError `invalid` */
function rpcAddressOf(text: string): Multiaddr {
  if (text.includes('@')) throw invalid('--kubo takes no login: set CLUSTER_FLOTILLA_KUBOAUTHORIZATION')
  if (!/[:/]/.test(text)) throw invalid('--kubo takes an address with a port, such as 127.0.0.1:5001')
  const api = /^(\/|https?:)/.test(text) ? text : `http://${text}`
  const socket = kuboHostAndPort(api)
  if (socket === null || api.startsWith('/')) return parseMultiaddr(api)
  const family = isIP(socket.host) === 0 ? 'dns' : `ip${isIP(socket.host)}`
  return parseMultiaddr(`/${family}/${socket.host}/tcp/${socket.port}${kuboAddress(api).origin.startsWith('https') ? '/https' : ''}`)
}

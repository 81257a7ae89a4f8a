/** The files for Kubernetes, held to the rules of Kubernetes and to flotilla's configuration. No Kubernetes runs here. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { parse, parseAllDocuments } from 'yaml'
import { parseConfig } from '../../cli/config/parse.ts'
import { backupCommandLine } from '../support/backup-unit.ts'

interface Container {
  readonly name: string
  readonly image: string
  readonly env?: readonly { readonly name: string; readonly value?: string; readonly valueFrom?: { secretKeyRef?: { key: string } } }[]
  readonly ports?: readonly { readonly containerPort: number; readonly hostPort?: number }[]
  readonly securityContext?: unknown
  readonly volumeMounts: readonly { readonly mountPath: string }[]
}

const text = (file: string) => readFileSync(resolve(import.meta.dirname, '../..', file), 'utf8')
const kustomization = parse(text('docs/production/kustomization.yaml'))
const documents = kustomization.resources.flatMap((file: string) =>
  parseAllDocuments(text(`docs/production/${file}`)).map(document => document.toJS())
)
const allOf = (wanted: string) => documents.filter(({ kind }: { kind: string }) => kind === wanted)
const [set] = allOf('StatefulSet')
const pod = set.spec.template.spec
const [kubo] = pod.initContainers
const [peer] = pod.containers
const job = allOf('CronJob')[0].spec.jobTemplate.spec.template
const [backup] = job.spec.containers

const secret: Readonly<Record<string, string>> = { secret: 'ab'.repeat(32), login: 'ann:pw' }
const variables = Object.fromEntries(
  ((peer as Container).env ?? []).map(({ name, value, valueFrom }) => [
    name,
    value?.replace('$(POD_NAME)', 'flotilla-1') ?? secret[valueFrom?.secretKeyRef?.key ?? '']
  ])
)
const { config, ignored, doubts } = parseConfig('{}', { file: 'service.json', variables })

test('the variables, ports and versions are those of flotilla', () => {
  assert.deepEqual([ignored, doubts], [[], []])
  assert.equal(kubo.image, parse(text('docker-compose.yml'), { merge: true }).services.kubo0.image)
  const image = `${kustomization.images[0].name}:${JSON.parse(text('package.json')).version}`
  assert.deepEqual([peer.image, backup.image], [image, image])
  const ports = (peer as Container).ports?.map(({ containerPort }) => containerPort)
  for (const { spec } of allOf('Service')) for (const { port } of spec.ports) assert.ok(ports?.includes(port), `port ${port}`)
})

test('every pod has what the Pod Security level "restricted" asks for, and a temporary folder', () => {
  for (const { securityContext, volumes, initContainers = [], containers } of [pod, job.spec]) {
    assert.deepEqual([securityContext.runAsNonRoot, securityContext.seccompProfile], [true, { type: 'RuntimeDefault' }])
    for (const volume of volumes) assert.ok(volume.configMap ?? volume.secret ?? volume.emptyDir, volume.name)
    for (const { securityContext, ports = [], volumeMounts } of [...initContainers, ...containers] as Container[]) {
      assert.deepEqual(securityContext, { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: ['ALL'] } })
      assert.ok(ports.every(({ hostPort }) => hostPort === undefined))
      assert.ok(volumeMounts.some(({ mountPath }) => mountPath === '/tmp'))
    }
  }
})

test('the service keeps a client with one pod', () => {
  const service = allOf('Service').find(({ metadata }: { metadata: { name: string } }) => metadata.name === 'flotilla')
  assert.equal(service.spec.sessionAffinity, 'ClientIP')
})

test('a stopping pod leaves the service first, then finishes its uploads, and stops Kubo last', () => {
  const [program, pauseSeconds] = peer.lifecycle.preStop.exec.command
  assert.equal(program, 'sleep')
  assert.equal(config.flotilla.closeTimeoutMs, 30_000)
  assert.equal(kubo.restartPolicy, 'Always')
  assert.ok(pod.terminationGracePeriodSeconds > Number(pauseSeconds) + 30 + 30)
})

test('a pod has a stable name and address, and asks each of the first three pods before it founds a cluster', () => {
  const addressOf = (host: string) => `/dns4/${host}${set.spec.serviceName}/tcp/9096`
  const { peername, announceMultiaddress, peerAddresses } = config.cluster
  assert.deepEqual([peername, announceMultiaddress], ['flotilla-1', [addressOf('flotilla-1.')]])
  assert.deepEqual(peerAddresses, ['flotilla-0.', 'flotilla-1.', 'flotilla-2.', ''].map(addressOf))
})

test('"kubectl exec" enters the container of the peer, which has a login for its own port', () => {
  assert.equal(set.spec.template.metadata.annotations['kubectl.kubernetes.io/default-container'], peer.name)
  assert.deepEqual([variables.FLOTILLA_BASIC_AUTH, config.api.restapi?.basicAuthCredentials?.reveal()], ['ann:pw', { ann: 'pw' }])
})

test('the fields that Kubernetes cannot change are those of 0.5.0', () => {
  const { serviceName, podManagementPolicy, selector, volumeClaimTemplates } = set.spec
  const claim = (name: string, storage: string) => ({
    metadata: { name },
    spec: { accessModes: ['ReadWriteOnce'], resources: { requests: { storage } } }
  })
  assert.deepEqual(
    [serviceName, podManagementPolicy, selector, volumeClaimTemplates],
    ['flotilla-peers', 'Parallel', { matchLabels: { app: 'flotilla' } }, [claim('ipfs', '500Gi'), claim('flotilla', '10Gi')]]
  )
})

test('the backup job runs the commands of the systemd unit, and is not taken for a peer', () => {
  const commandsOf = (script = '') => script.replace(/(?<=--passphrase-file )\S+/, 'FILE').match(/flotilla backup .*? \|\| status=\$\?/g)
  assert.equal(commandsOf(backup.command.at(-1))?.length, 3)
  assert.deepEqual(commandsOf(backup.command.at(-1)), commandsOf(backupCommandLine.at(-1)))
  assert.notEqual(job.metadata.labels.app, set.spec.selector.matchLabels.app)
})

import assert from 'node:assert/strict'
import { mkdtempDisposable, readFile, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Variables } from '../../../cli/config/environment.ts'
import { configFileOf, editConfig, formatConfig, loadConfig } from '../../../cli/config/file.ts'
import { changesFromVariables } from '../../../cli/config/parse.ts'
import { removeCopiedVariables } from '../../../cli/folder/copied-variables.ts'
import { openLog } from '../../../src/runtime/log.ts'

const CLUSTER_SECRET = 'ab'.repeat(32)
const first = {
  CLUSTER_SECRET,
  CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann:old',
  CLUSTER_RESTAPI_CORSALLOWEDORIGINS: 'https://example.org',
  CLUSTER_IPFSPROXY_NODEMULTIADDRESS: '/dns4/kubo/tcp/5001',
  CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: '/ip4/0.0.0.0/tcp/9098',
  CLUSTER_FLOTILLA_LOGLEVEL: 'debug'
}

/** A volume as the first start of 0.5.0 left it. */
async function oldVolume(text = formatConfig(changesFromVariables(first))) {
  const folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-volume-'))
  const file = configFileOf(folder.path)
  await writeFile(file, text)
  const start = async (own: Variables) => {
    const variables = { ...own, FLOTILLA_IN_CONTAINER: 'true' }
    await removeCopiedVariables(folder.path, { variables, log: openLog({ level: 'silent', name: 'test' }) })
    return (await loadConfig(file, variables)).config
  }
  return { ...folder, file, start, text: () => readFile(file, 'utf8') }
}

test('an old volume keeps its settings, and its file becomes that of a new volume, with the secret', async () => {
  await using volume = await oldVolume()
  const before = (await loadConfig(volume.file, first)).config
  assert.deepEqual(await volume.start(first), before)
  assert.equal(await volume.text(), formatConfig(changesFromVariables({ CLUSTER_SECRET })))
})

test('a password from before a change does not come back when the variable is removed', async () => {
  await using volume = await oldVolume()
  await volume.start({ ...first, CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'ann:new,bob:his' })
  assert.equal((await volume.start({})).api.restapi?.basicAuthCredentials, null)
})

test('edited values stay, also those that a variable overrides', async () => {
  const edited = { CLUSTER_FLOTILLA_LOGLEVEL: 'warn', CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: 'root:own', CLUSTER_GATEWAY_PINNEDONLY: 'true' }
  await using volume = await oldVolume(formatConfig(changesFromVariables({ ...first, ...edited })))
  await volume.start(first)
  const { flotilla, api } = await volume.start({})
  assert.deepEqual(
    [flotilla.logLevel, api.restapi?.basicAuthCredentials?.reveal(), api.gateway?.pinnedOnly],
    ['warn', { root: 'own' }, true]
  )
})

test('a value that is moved from a variable into the file after the upgrade stays', async () => {
  await using volume = await oldVolume()
  await volume.start(first)
  await editConfig(volume.file, { 'flotilla.log_level': 'debug' })
  await volume.start(first)
  assert.equal((await volume.start({})).flotilla.logLevel, 'debug')
})

test('a file that was written by hand is left as it is', async () => {
  const text = '{ "flotilla": { "log_level": "debug" } }'
  await using volume = await oldVolume(text)
  await volume.start(first)
  assert.equal(await volume.text(), text)
})

test('the pinned_only that an earlier init wrote does not keep the gateway open', async () => {
  const file = JSON.parse(formatConfig(changesFromVariables(first)))
  file.api.gateway.pinned_only = false
  await using volume = await oldVolume(JSON.stringify(file))
  await volume.start(first)
  assert.equal((await volume.start({ CLUSTER_SECRET })).api.gateway, null)
})

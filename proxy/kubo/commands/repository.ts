/** `repo/stat` and `repo/gc` for the Kubos of all peers. */
import { parseRepoStat, type RepoStat } from '../../../src/kubo/repo-stat.ts'
import type { Collected, PeerId } from '../../../src/types.ts'
import { kuboError } from '../http/upstream.ts'
import { goJson, xmlElement } from './command-answer.ts'
import type { CommandContext } from './context.ts'

/** Timeout for other peers: `timeoutMinMs`, or `timeoutFactor` times what this peer's Kubo took, if that is longer. */
const timeoutMinMs = 5_000
const timeoutFactor = 3
/** Kubo's value for "no limit", and the maximum of a sum. */
const uint64Max = 2n ** 64n - 1n
/** Maximum of error messages in the final error. */
const failuresMax = 100

/**
 * Sizes and numbers of objects are sums over the peers that answer in time. A header names the other peers. Path and version are those of the Kubo behind
 * the proxy.
 */
export async function repositorySize(context: CommandContext): Promise<void> {
  const { api, call, kubo, answer, signal, log } = context
  const sizeOnly = call.flag('size-only', false)
  const startMs = performance.now()
  const own = await kubo.text('repo/stat', { 'size-only': String(sizeOnly) }, signal)
  const sums = { ...parseRepoStat(own) }
  const limitMs = Math.max(timeoutMinMs, Math.ceil(timeoutFactor * (performance.now() - startMs)))
  const missing: PeerId[] = []
  for await (const { peer, repoBytes, maxBytes, objects, error } of api.repositories({ which: 'others', sizeOnly, limitMs, signal })) {
    if (error !== '') {
      log.warn({ peer, reason: error }, 'the repository of a peer is missing in a sum')
      missing.push(peer)
    }
    sums.RepoSize = sum(sums.RepoSize, repoBytes)
    sums.StorageMax = sum(sums.StorageMax, maxBytes)
    sums.NumObjects = sum(sums.NumObjects, objects)
  }
  const { RepoPath = '', Version = '' } = JSON.parse(own) as { RepoPath?: string; Version?: string }
  if (missing.length > 0) answer.addHeader(['X-Flotilla-Missing', missing.join(', ')])
  await answer.write(sizeText(context, sums, { RepoPath, Version }, sizeOnly))
  answer.end()
}

function sum(a: bigint, b: bigint): bigint {
  return a + b > uint64Max ? uint64Max : a + b
}

function sizeText(
  { call }: CommandContext,
  sums: RepoStat,
  info: { readonly RepoPath: string; readonly Version: string },
  sizeOnly: boolean
): string {
  const { RepoSize, StorageMax, NumObjects } = sums
  const { RepoPath, Version } = info
  switch (call.format) {
    case 'json':
      return `{"RepoSize":${RepoSize},"StorageMax":${StorageMax},"NumObjects":${NumObjects},${goJson(info).slice(1)}`
    case 'xml':
      return xmlElement('Stat', { RepoSize, StorageMax, NumObjects, RepoPath, Version })
    case 'text': {
      const size = (bytes: bigint) => (call.flag('human', false) ? humanSize(bytes) : String(bytes))
      const sizes = `RepoSize:   ${size(RepoSize)}\nStorageMax: ${size(StorageMax)}\n`
      return sizeOnly ? sizes : `NumObjects: ${NumObjects}\n${sizes}RepoPath:   ${RepoPath}\nVersion:    ${Version}\n`
    }
  }
}

/** A size for people, in Kubo's form: one decimal below 10, none above. */
export function humanSize(bytes: bigint): string {
  const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB', 'EB']
  if (bytes < 10n) return `${bytes} B`
  let step = 0
  let value = Number(bytes)
  for (; value >= 1_000 && step < units.length - 1; step++) value /= 1_000
  const rounded = Math.floor(value * 10 + 0.5) / 10
  return `${rounded < 10 ? rounded.toFixed(1) : rounded.toFixed(0)} ${units[step]}`
}

/** Writes each key when a peer has removed it. An error of one peer does not stop the others, and is reported at the end. */
export async function collectGarbage(context: CommandContext): Promise<void> {
  const { api, call, answer, signal } = context
  const { id: self } = await api.id({ signal })
  const streamsErrors = call.flag('stream-errors', false)
  const failures: string[] = []
  let hasRemoteError = false
  for await (const item of api.collectGarbage({ signal })) {
    if (item.cid === null) {
      const error = item.peer === self ? item.error : `${item.peer}: ${item.error}`
      hasRemoteError ||= item.peer !== self
      if (failures.length < failuresMax) failures.push(error)
      if (streamsErrors) await answer.write(collectedText(context, { ...item, error }))
    } else if (streamsErrors || !call.flag('silent', false)) await answer.write(collectedText(context, item))
  }
  // With the head sent, the error is a trailer and not a status: the Kubo behind the proxy has finished.
  if (hasRemoteError) answer.begin()
  if (failures.length > 0) throw kuboError(streamsErrors ? 'encountered errors during gc run' : failures.join('; '))
  answer.end()
}

function collectedText({ call }: CommandContext, { cid, error }: Collected): string {
  switch (call.format) {
    case 'json':
      return goJson({ Key: cid === null ? null : { '/': cid }, ...(error === '' ? {} : { Error: error }) })
    case 'xml':
      return xmlElement('GcResult', { Key: cid ?? '', Error: error })
    case 'text':
      if (call.flag('silent', false)) return ''
      return cid === null ? `Error: ${error}\n` : `${call.flag('quiet', false) ? '' : 'removed '}${cid}\n`
  }
}

/** `pin/add` and `pin/update`, with Kubo's arguments and answers. The pins are made in the cluster. */
import { followOptionsOf } from '../../../src/api/copy-levels.ts'
import type { PinCall } from '../../../src/api/core.ts'
import { isFault, messageOf } from '../../../src/errors.ts'
import { unlessAborted } from '../../../src/runtime/lifetime.ts'
import { sideBySide } from '../../../src/runtime/root-window.ts'
import type { RootTurn } from '../../../src/runtime/turn.ts'
import type { Cid, FetchProgress, Pin } from '../../../src/types.ts'
import { kuboError } from '../http/upstream.ts'
import { cidText } from './cid-text.ts'
import { goJson, xmlText } from './command-answer.ts'
import { type CommandContext, manualPinRemedy, nameOptionOf, pinError, pinOf, resolveArgument, waitForPeers } from './context.ts'
import { PinProgressLines } from './pin-progress.ts'
import { awaitRollback, rollBack } from './roll-back.ts'

/** In XML Go also writes fields that are zero. */
const zeros = '<Progress>0</Progress><Bytes>0</Bytes>'
const announceOptions = ['fast-provide-root', 'fast-provide-dag', 'fast-provide-wait']
/** After this time the client gets its error, even if the rollback is still running. */
const answerWithinMs = 250

export async function pinAdd(context: CommandContext): Promise<void> {
  const { call, answer, tasks, signal } = context
  const isRecursive = call.flag('recursive', true)
  const name = nameOptionOf(call)
  using progress = call.flag('progress', false) ? new PinProgressLines(fetched => answer.write(progressText(context, fetched))) : null
  const run = async ({ cid }: { readonly cid: Cid }, turn: RootTurn): Promise<Cid> => {
    const own = { ...context, signal: turn.signal }
    if (call.isOffline) await requireRootHere(own, cid)
    const before = await pinOf(own, cid)
    if (before?.mode === 'recursive' && !isRecursive) throw kuboError(`pin: ${cid} already pinned recursively`)
    // Kubo would keep a recursive pin that was just removed, because that covers the direct one.
    if (before === undefined && !isRecursive) await context.leases.awaitUnpins(own)
    const onProgress = progress?.ofArgument()
    const mode = isRecursive ? 'recursive' : 'direct'
    // Waits for the existing pin first, so that most calls that fail have changed nothing.
    if (before?.mode === mode) await waitForExisting(own, cid, onProgress)
    await pinOne(own, cid, { existing: 'renew', name, mode, ...announceOption(context), turn }, onProgress)
    return cid
  }
  const awaitDrop = (dropping: Promise<unknown>) => awaitRollback(tasks, dropping)
  const pinned = await Array.fromAsync(sideBySide({ items: signal => resolvedArguments({ ...context, signal }), run, awaitDrop, signal }))
  await announce(context, pinned)
  await progress?.end()
  await answer.write(pinsText(context, 'AddPinOutput', pinned, cid => `pinned ${cid} ${isRecursive ? 'recursively' : 'directly'}\n`))
  answer.end()
}

export async function* resolvedArguments(context: CommandContext): AsyncGenerator<{ readonly cid: Cid }, void, undefined> {
  for (const argument of context.args) yield { cid: await resolveArgument(context, argument) }
}

/** With `offline` Kubo requires only the root block to be here. It still fetches the blocks below it. */
async function requireRootHere({ kubo, signal }: CommandContext, cid: Cid): Promise<void> {
  try {
    await kubo.json('block/stat', { arg: cid, offline: 'true' }, signal)
  } catch (error) {
    throw isFault(error, 'kubo_error') ? kuboError(`pin: ${error.message}`) : error
  }
}

/**
 * Waits for a pin that existed before the call. Returns early if only a new pin can help: it has failed, or too few of its peers answer and others must
 * take over.
 */
async function waitForExisting(context: CommandContext, cid: Cid, onProgress?: (progress: FetchProgress) => void): Promise<void> {
  const { api, waitFor, signal } = context
  if (waitFor === 'committed') return
  let isFirst = true
  try {
    for await (const progress of api.follow(cid, { ...followOptionsOf(waitFor), isBlind: onProgress === undefined, signal })) {
      context.heartbeats?.onProgress(cid, progress)
      onProgress?.(progress)
      if (progress.hasMajority) return
      // Most pins are complete at the first progress, so the status is not read for it.
      if (!isFirst && !progress.done && (await answeringPeers(context, cid)) < progress.wanted) return
      isFirst = false
    }
  } catch (error) {
    if (isFault(error, 'pin_failed') || isFault(error, 'not_pinned')) return
    throw context.signal.aborted && !context.answer.hasBegun ? kuboError(`pin: ${messageOf(error)}`) : pinError(error)
  }
}

/** Number of the pin's peers that answer. */
async function answeringPeers({ api, signal }: CommandContext, cid: Cid): Promise<number> {
  const { peers } = await api.status(cid, { signal })
  return [...peers.values()].filter(({ status }) => status !== 'remote' && status !== 'cluster_error').length
}

/** Pins and waits until enough peers have the content. If that fails, the pinset becomes what it was before, as in Kubo. */
async function pinOne(
  context: CommandContext,
  cid: Cid,
  options: PinCall & { readonly turn?: RootTurn },
  onProgress?: (progress: FetchProgress) => void
): Promise<void> {
  const { api, signal, keepsTrying, tasks } = context
  const { turn } = options
  // Not aborted when the client leaves: a change can only be undone when its outcome is known.
  const pinning = api.pin(cid, { ...options, signal: tasks.signal })
  // An argument behind the one that fails never keeps trying.
  turn?.onDrop(() => rollBack(api, pinning, { tasks }))
  try {
    await unlessAborted(pinning, signal)
    turn?.pass()
    await waitForPeers(context, cid, onProgress)
  } catch (error) {
    const isGone = signal.aborted
    await awaitRollback(tasks, rollBack(api, pinning, { keepsNew: isGone && keepsTrying, tasks }), answerWithinMs)
    // If the call is cut short before the answer has begun, Kubo's error names the step.
    if (isGone && !context.answer.hasBegun) throw kuboError(`pin: ${messageOf(error)}`)
    throw pinError(error)
  }
}

export async function pinUpdate(context: CommandContext): Promise<void> {
  const { call, answer, args } = context
  const [from, to] = await Promise.all([resolveArgument(context, args[0] ?? ''), resolveArgument(context, args[1] ?? '')])
  const source = await pinOf(context, from)
  if (source?.mode !== 'recursive')
    throw kuboError(`'from' cid was not recursively pinned already${source ? '' : await manualPinRemedy(context, from)}`)
  if (from !== to) {
    const target = await pinOf(context, to)
    if (target?.mode === 'recursive') throw kuboError("'to' cid was already recursively pinned")
    const isMove = call.flag('unpin', true)
    // With `unpin` the old pin must stay until enough peers have the new one, because it protects the blocks that both share. So `committed` is not enough
    // here.
    await pinOne(isMove && context.waitFor === 'committed' ? { ...context, waitFor: 'min' } : context, to, {
      pinUpdate: from,
      ...announceOption(context)
    })
    if (isMove) await unpinUnchanged(context, source)
  }
  await announce(context, [to])
  await answer.write(pinsText(context, 'PinOutput', [from, to], (cid, at) => (at === 0 ? `updated ${cid}` : ` to ${cid}\n`)))
  answer.end()
}

/** Options for a client that does not want the root to be announced. */
function announceOption({ call }: CommandContext): Pick<PinCall, 'isQuiet'> {
  return call.flag('fast-provide-root', true) ? {} : { isQuiet: true }
}

/** Removes the caller's own request for the old version, unless it has been changed since. */
async function unpinUnchanged(context: CommandContext, pin: Pin): Promise<void> {
  const { api, author, signal } = context
  try {
    await api.unpin(pin.cid, { version: pin.version, seenCreated: pin.timestamp, author, signal })
  } catch (error) {
    if (!isFault(error, 'conflict') && !isFault(error, 'not_pinned')) throw error
  }
}

/** The final value of the answer, encoded. */
export function pinsText(
  { call }: CommandContext,
  xmlName: string,
  pins: readonly Cid[],
  textOf: (cid: string, position: number) => string
): string {
  const shown = pins.map(cid => cidText(cid, call.cidBase))
  switch (call.format) {
    case 'json':
      return goJson({ Pins: shown })
    case 'text':
      return shown.map(textOf).join('')
    case 'xml':
      return `<${xmlName}>${shown.map(cid => `<Pins>${xmlText(cid)}</Pins>`).join('')}${xmlName === 'AddPinOutput' ? zeros : ''}</${xmlName}>`
  }
}

/** Leaves out zeros, as Go does. */
function progressText({ call }: CommandContext, { nodes, bytes }: FetchProgress): string {
  switch (call.format) {
    case 'json':
      return goJson({ ...(nodes > 0 ? { Progress: nodes } : {}), ...(bytes !== null && bytes > 0 ? { Bytes: bytes } : {}) })
    case 'text':
      return nodes > 0 ? `Fetched/Processed ${nodes} nodes\n` : ''
    case 'xml':
      return `<AddPinOutput>${nodes > 0 ? `<Progress>${nodes}</Progress>` : ''}</AddPinOutput>`
  }
}

/**
 * Each Kubo announces its pins according to its own `Import.FastProvide…` settings. What a call's `fast-provide-…` options ask beyond that
 * is left to this peer's Kubo, which can announce only pins that it has. As with Kubo, a failed announcement is no error: a header counts
 * them, unless the head has been sent.
 */
async function announce({ call, kubo, answer, heartbeats, log, signal }: CommandContext, pins: readonly Cid[]): Promise<void> {
  const wantsAll = call.flag('fast-provide-dag', false)
  const waitsForRoot = call.flag('fast-provide-root', true) && call.flag('fast-provide-wait', false)
  if (!wantsAll && !waitsForRoot) return
  heartbeats?.allow()
  const wanted = announceOptions
    .filter(name => call.text(name) !== undefined)
    .map((name): [string, string] => [name, String(call.flag(name, false))])
  let missed = 0
  for (const cid of pins) {
    try {
      // An update of a pin to itself changes nothing, and Kubo announces the pin.
      await kubo.json('pin/update', [['arg', cid], ['arg', cid], ...wanted], signal)
    } catch (error) {
      missed++
      log.warn({ cid, reason: messageOf(error) }, 'a pin was not announced as its client wanted')
    }
  }
  if (missed > 0 && !answer.hasBegun) answer.addHeader(['X-Flotilla-Unannounced', String(missed)])
}

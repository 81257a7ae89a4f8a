/** Recovers pins, and edits their requests. */

import { refused } from '../../../src/errors.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import { plural, sanitize } from '../../../src/status/format.ts'
import type { OwnedRequest, Pin } from '../../../src/types.ts'
import { button, formDialog, openDialog, toast, tryChange } from './components.ts'
import { h } from './dom.ts'
import { live, may } from './live.ts'
import { copiesChoices, pinFields, replicationOf } from './pin-fields.ts'

const callsMax = 6

/** Runs `call` for every pin with limited concurrency. @throws the first error, after all calls have ended */
export async function forEachPin(pins: readonly Pin[], call: (pin: Pin) => Promise<unknown>): Promise<void> {
  const failures: unknown[] = []
  await inParallel([...pins], pin => call(pin).catch(error => failures.push(error)), { concurrency: callsMax })
  if (failures.length > 0) throw failures[0]
}

export function describePins(pins: readonly Pin[]): string {
  const [first] = pins
  return pins.length === 1 && first ? sanitize(first.name, 60) || 'The pin' : plural(pins.length, 'pin')
}

export async function recoverPins(pins: readonly Pin[]): Promise<void> {
  toast(`${describePins(pins)}: every holder checks its copy.`)
  await tryChange(() => forEachPin(pins, ({ cid }) => live.client.recover(cid)))
}

interface CopiesOptions {
  /** The pins come from a list of this owner, and only the requests that it has matched are changed. */
  readonly owner: string | undefined
  readonly onDone: () => void
}

export function copiesDialog(pins: readonly Pin[], { owner, onDone }: CopiesOptions): void {
  const whose = owner === undefined ? '' : ` for ${sanitize(owner, 60)}`
  openDialog(`Copies of ${describePins(pins)}${whose}`, box => {
    const set = async (chosen: number) => {
      box.close()
      const changed: Pin[] = []
      const change = async (pin: Pin) => {
        const requests = await live.client.requests(pin.cid)
        const own = requests.filter(({ id }) => owner === undefined || pin.matched?.includes(id))
        // Which of several owners is meant is not the page's decision.
        if (own.length === 0 || (owner === undefined && !live.isRestricted && own.length > 1)) return
        for (const request of own)
          await live.client.pin(pin.cid, { ...replicationOf(String(chosen)), expireAt: request.expireAt, request: request.id })
        changed.push(pin)
      }
      if (await tryChange(() => forEachPin(pins, change))) {
        const left = pins.length - changed.length
        const copies = chosen === -1 ? 'a copy on every peer' : plural(chosen, 'copy', 'copies')
        const sentences = [
          changed.length > 0 && `${describePins(changed)}: ${copies}${whose}.`,
          left > 0 &&
            `${plural(left, 'pin has', 'pins have')} several requests, and stayed as before. Change a request on the page of its pin.`
        ]
        toast(sentences.filter(Boolean).join(' '), undefined, { isLasting: left > 0 })
      }
      onDone()
    }
    const buttons = copiesChoices().map(n => button(n === -1 ? 'On every peer' : plural(n, 'copy', 'copies'), () => void set(n)))
    return [
      h('p.muted', 'New copies are made at once. A surplus copy is removed only when enough others exist.'),
      h('div.toolbar', buttons)
    ]
  })
}

interface Edited {
  readonly request: OwnedRequest
  /** All requests of the pin. */
  readonly requests: readonly OwnedRequest[]
}

export function changeDialog(pin: Pin, { request, requests }: Edited): void {
  const fields = pinFields(request)
  const submit = async (box: HTMLDialogElement) => {
    const { name = '', ...options } = fields.options()
    await requireSameOwner(request.name, name)
    const isPermanent = options.expireAt === undefined && options.expireInMs === undefined
    await live.client.pin(pin.cid, {
      ...options,
      request: request.id,
      ...(isPermanent && { expireAt: null }),
      ...(name !== request.name && { name })
    })
    box.close()
    toast('Saved.')
  }
  const isOwn = live.isRestricted || request.owner === '' || request.owner === live.caller?.name
  const title = isOwn ? `Change this ${requests.length > 1 ? 'request' : 'pin'}` : `Change the request of ${sanitize(request.owner, 60)}`
  const hint = 'Renaming moves nothing. New copies are made at once; a surplus copy is removed when the others are complete.'
  const others = requests.length > 1 && ' The other requests stay as they are, and the pin has the most copies that any asks for.'
  formDialog(title, { content: [fields.node, h('p.muted', hint, others)], command: 'flotilla pin edit', submitLabel: 'Save', submit })
}

/** The name decides who owns a request. Only administrators may read the prefixes. @throws ClusterError `refused` */
async function requireSameOwner(before: string, after: string): Promise<void> {
  if (before === after || live.isRestricted || !may('administer')) return
  const tokens = (await live.client.tokens()).toSorted((one, other) => other.prefix.length - one.prefix.length)
  const [from, to] = [before, after].map(name => tokens.find(({ prefix }) => prefix !== '' && name.startsWith(prefix)))
  if (to !== undefined && to !== from) throw refused(`names that begin with “${to.prefix}” belong to ${to.name}: choose another name`)
  if (from !== undefined && to !== from) throw refused(`this name would take the request from ${from.name}: begin it with “${from.prefix}”`)
}

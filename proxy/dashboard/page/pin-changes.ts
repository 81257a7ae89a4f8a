/** Unpins, recovers and edits pins. */
import { optionsOf } from '../../../src/pin-options.ts'
import type { Pin } from '../../../src/types.ts'
import { button, dialogFooter, errorLine, openDialog, toast, tryChange } from './components.ts'
import { h } from './dom.ts'
import { plural, sanitize } from './format.ts'
import { live } from './live.ts'
import { pinFields, replicationOf } from './pin-fields.ts'

const callsMax = 6

/** Runs `call` for every pin with limited concurrency. @throws the first error, after all calls have ended */
async function forEachPin(pins: readonly Pin[], call: (pin: Pin) => Promise<unknown>): Promise<void> {
  const queue = [...pins]
  const failures: unknown[] = []
  const work = async () => {
    for (let pin = queue.shift(); pin !== undefined; pin = queue.shift()) await call(pin).catch(error => failures.push(error))
  }
  await Promise.all(Array.from({ length: callsMax }, work))
  if (failures.length > 0) throw failures[0]
}

function describePins(pins: readonly Pin[]): string {
  const [first] = pins
  return pins.length === 1 && first ? sanitize(first.name, 60) || 'The pin' : plural(pins.length, 'pin')
}

/** Unpins, and offers Undo. @param onRestored called after Undo, or if unpinning failed */
export async function unpin(pins: readonly Pin[], { onRestored }: { readonly onRestored: () => void }): Promise<void> {
  const undo = async () => {
    await tryChange(() => forEachPin(pins, pin => live.client.pin(pin.cid, optionsOf(pin))))
    onRestored()
  }
  if (await tryChange(() => forEachPin(pins, ({ cid }) => live.client.unpin(cid))))
    toast(`${describePins(pins)} ${pins.length === 1 ? 'is' : 'are'} unpinned.`, undo)
  else onRestored()
}

export async function recoverPins(pins: readonly Pin[]): Promise<void> {
  toast(`${describePins(pins)}: every holder checks its copy.`)
  await tryChange(() => forEachPin(pins, ({ cid }) => live.client.recover(cid)))
}

export function copiesDialog(pins: readonly Pin[], onDone: () => void): void {
  openDialog(`Copies of ${describePins(pins)}`, box => {
    const set = async (chosen: number) => {
      box.close()
      const isSet = await tryChange(() =>
        forEachPin(pins, pin => live.client.pin(pin.cid, { ...optionsOf(pin), ...replicationOf(String(chosen)) }))
      )
      if (isSet) toast(`${describePins(pins)}: ${chosen === -1 ? 'a copy on every peer' : plural(chosen, 'copy', 'copies')}.`)
      onDone()
    }
    const numbers = live.members.slice(1).map((_, at) => at + 1)
    const buttons = numbers.map(n => button(plural(n, 'copy', 'copies'), () => void set(n)))
    buttons.push(button('On every peer', () => void set(-1)))
    return [
      h('p.muted', 'New copies are made at once. A surplus copy is removed only when enough others exist.'),
      h('div.toolbar', buttons)
    ]
  })
}

export function changeDialog(pin: Pin, onDone: () => void): void {
  openDialog('Change this pin', box => {
    const fields = pinFields(pin)
    const formError = errorLine()
    const save = async () => {
      const { name = '', ...options } = fields.options()
      const unchanged = { ...optionsOf(pin), name, expireAt: null }
      if (!(await tryChange(() => live.client.pin(pin.cid, { ...unchanged, ...options }), formError.show))) return
      box.close()
      toast('Saved.')
      onDone()
    }
    const hint = 'Renaming moves nothing. New copies are made at once; a surplus copy is removed when the others are complete.'
    const submit = button('Save', () => void save(), 'primary')
    return [fields.node, h('p.muted', hint), formError.node, dialogFooter(box, 'flotilla pin add', submit)]
  })
}

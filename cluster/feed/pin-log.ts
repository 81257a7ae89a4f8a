/**
 * Records which pins have changed recently, by log index. It runs even without readers, because one may resume here from another peer. So it
 * keeps only CIDs and names; the pins themselves are read when a page is built.
 */
import type { Cid } from '../../src/types.ts'
import { ChangeLog } from '../copies/change-log.ts'
import type { Pinset } from '../state/pinset.ts'

export interface PinNames {
  /** The name of the pin; the last one if it was removed. */
  readonly name: string
  /** Other names that it had lately. */
  readonly former: readonly string[]
}

const pinsMax = 16_384
const formerMax = 4
const none: readonly string[] = []

/** @param onChange called after every change */
export function recordPinChanges(
  pinset: Pick<Pinset, 'index' | 'onChange' | 'onReplaced'>,
  { opened, onChange }: { readonly opened: DisposableStack; readonly onChange: () => void }
): ChangeLog<Cid, PinNames> {
  const log = new ChangeLog<Cid, PinNames>({ from: pinset.index, max: pinsMax })
  opened.use(
    pinset.onChange(changes => {
      for (const { cid, before, after, index } of changes) {
        const name = after?.name ?? before?.name ?? ''
        const known = log.get(cid)
        const earlier = known ? [known.name, ...known.former] : before ? [before.name] : none
        const former = earlier.every(other => other === name) ? none : [...new Set(earlier)].filter(other => other !== name)
        log.add(index, cid, { name, former: former.slice(0, formerMax) })
      }
      onChange()
    })
  )
  // A snapshot has replaced the state, so the changes up to it are unknown.
  opened.use(
    pinset.onReplaced(() => {
      log.reset(pinset.index)
      onChange()
    })
  )
  return log
}

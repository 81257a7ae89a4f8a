/** The parts of `Pins` that a test does not care about. */
import type { Removals } from '../../cluster/features/trash/removals.ts'
import { nothingDenied, type PinHooks, type TrashHook } from '../../cluster/pins/pin-hooks.ts'
import type { PinsParts } from '../../cluster/pins/pins.ts'

/** Hooks that allow everything and record nothing, apart from the given ones. */
export function pinHooks(given: Partial<PinHooks> = {}): () => PinHooks {
  const hooks: PinHooks = {
    denials: nothingDenied,
    quotas: {
      sizeOf: async () => null,
      enter: async () => ({ quota: undefined, refusals: [], [Symbol.dispose]() {} }),
      repeated: async () => {}
    },
    trash: { removalOf: () => undefined, onUntrashed() {} },
    versions: { requireNotServed: () => {}, isListed: () => true },
    ...given
  }
  return () => hooks
}

export function trashHook(removals: Removals, onUntrashed: TrashHook['onUntrashed'] = () => {}): TrashHook {
  return { removalOf: (...call) => removals.of(...call), onUntrashed }
}

/** A cluster without tokens, deny rules, names or a trash. */
export const withoutFeatures = {
  hooks: pinHooks(),
  prefixOf: () => undefined,
  isUnder: () => false,
  completeHolders: async () => [],
  rowsMax: 124
}

export const idleTracker: PinsParts['tracker'] = {
  reconcile: async () => {},
  keep: async () => {},
  skipProvide() {},
  retain: () => ({ [Symbol.dispose]() {} })
}

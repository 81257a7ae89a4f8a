/**
 * Loaded into the daemons under test, so that a member which is short of space is due again a few seconds after each collection. It wraps
 * `isCollectionDue` while that is loaded, from the sources or from the bundle, so the product has no setting for it.
 */
import { registerHooks } from 'node:module'

const checkout = new URL('../..', import.meta.url).href
/** Whatever the last attempt took, the member rests as after a short one. */
const wrapper = `
isCollectionDue = (isDue => situation => isDue({ ...situation, last: situation.last && { ...situation.last, tookMs: 300, backoffMs: 5000 } }))(isCollectionDue)`

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context)
    if (!url.startsWith(`${checkout}dist/`) && !url.endsWith('/gc-decision.ts')) return loaded
    const source = String(loaded.source)
    return source.includes('function isCollectionDue(') ? { ...loaded, source: source + wrapper } : loaded
  }
})

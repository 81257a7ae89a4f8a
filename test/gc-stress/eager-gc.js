/**
 * Loaded into the daemons under test, so that a member which is short of space is due again a few seconds after each collection. It wraps
 * `isCollectionDue` while that is loaded, from the sources or from the bundle, so the product has no setting for it. It also shortens
 * the day for which removed pins are kept to five seconds, so that collections take their blocks.
 */
import { registerHooks } from 'node:module'

const checkout = new URL('../..', import.meta.url).href
/** Whatever the last attempt took, the member rests as after a short one. */
const wrapper = `
isCollectionDue = (isDue => situation => isDue({ ...situation, last: situation.last && { ...situation.last, tookMs: 300, backoffMs: 5000 } }))(isCollectionDue)`

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context)
    if (!url.startsWith(`${checkout}dist/`) && !/\/(gc-decision|trash)\.ts$/.test(url)) return loaded
    const source = String(loaded.source).replace(/(?<=\brestorableMs = )\w+/, '5000')
    return { ...loaded, source: source.includes('function isCollectionDue(') ? source + wrapper : source }
  }
})

/**
 * Loaded into the daemons under test, so that a member which is short of space is due again a few seconds after each collection. It changes
 * two constants of `gc-decision.ts` while that is loaded, from the sources or from the bundle, so the product has no setting for it.
 */
import { registerHooks } from 'node:module'

const checkout = new URL('../..', import.meta.url).href
const changes = [
  [/\brestFactor ?= ?9\b/, 'restFactor = 0.5'],
  [/\bafterLittle ?= ?\{[^}]*\}/, 'afterLittle = { minMs: 5000, maxMs: 5000 }']
]

registerHooks({
  load(url, context, nextLoad) {
    const loaded = nextLoad(url, context)
    if (!url.startsWith(`${checkout}dist/`) && !url.endsWith('/gc-decision.ts')) return loaded
    let source = String(loaded.source)
    if (!source.includes('function isCollectionDue')) return loaded
    for (const [pattern, replacement] of changes) {
      if (!pattern.test(source)) throw new Error(`${url} no longer has ${pattern}: update ${import.meta.filename}`)
      source = source.replace(pattern, replacement)
    }
    return { ...loaded, source }
  }
})

/** Loaded into a peer before the program: one of the planted bugs, in a real daemon. `?mutation=NAME` says which. */
import { registerHooks } from 'node:module'
import { mutated } from '../sim/mutated.ts'
import { mutations } from './mutations.ts'

const name = new URL(import.meta.url).searchParams.get('mutation')
const mutation = mutations.find(mutation => mutation.name === name)
if (mutation === undefined) throw new Error(`there is no mutation ${name}`)
const program = new URL('../../dist/program/main.js', import.meta.url).href
const sources = new URL('../../cli/main.ts', import.meta.url).href
const wrong = new URL(`../../cluster/${mutation.file}.ts`, import.meta.url).href

registerHooks({
  // The program of `bundle.js` has no single modules.
  resolve(specifier, context, next) {
    return next(specifier === program ? sources : specifier, context)
  },
  load(url, context, next) {
    const loaded = next(url, context)
    return url === wrong ? { ...loaded, source: mutated(String(loaded.source), mutation) } : loaded
  }
})

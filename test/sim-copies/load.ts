/**
 * Loads the simulation. Three modules of the peer are replaced, and every planted bug is put in behind a switch, so that one copy of the code
 * serves for all of them. The product carries nothing for this. Nothing of `cluster` may be imported in this thread before.
 */
import { registerHooks } from 'node:module'
import { mutated } from '../sim/mutated.ts'
import type { Mutation } from '../sim/mutations.ts'
import type { RunOptions } from '../sim/runs.ts'
import { mutations } from './mutations.ts'
import type { Outcome } from './world.ts'

const cluster = new URL('../../cluster/', import.meta.url).href
const replaced = ['wiring/open-folder', 'wiring/network', 'consensus/raft-consensus'].map(file => `${cluster}${file}.ts`)

/** The switch. `pass` stands where parentheses would, which could continue the line before. */
const planted = { names: new Set<string | undefined>(), pass: <T>(value: T) => value }
Object.assign(globalThis, { planted })
const loadedMutations = new Set<Mutation>()

registerHooks({
  resolve(specifier, context, next) {
    const found = next(specifier, context)
    return replaced.includes(found.url) ? { ...found, url: new URL('replaced.ts', import.meta.url).href } : found
  },
  load(url, context, next) {
    const loaded = next(url, context)
    const here = mutations.filter(({ file }) => url === `${cluster}${file}.ts`)
    if (here.length === 0) return loaded
    let source = String(loaded.source)
    // A mutation whose line has changed fails only when it is asked for, so the clean seeds guard a change before the mutations follow it.
    for (const mutation of here.filter(({ line }) => source.split(line).length === 2)) {
      const { name, line, wrong } = mutation
      loadedMutations.add(mutation)
      source = mutated(source, { ...mutation, wrong: `planted.pass(planted.names.has('${name}') ? (${wrong}) : (${line}))` })
    }
    return { ...loaded, source }
  }
})

/** One simulation runs at a time in a thread. @throws Error if the mutation does not fit the code */
export async function loadWorld(mutation?: string): Promise<{ simulate(seed: number, options?: RunOptions): Promise<Outcome> }> {
  const { simulate } = await import('./world.ts')
  const stale = mutations.find(one => one.name === mutation && !loadedMutations.has(one))
  if (stale) throw new Error(`test/sim-copies/mutations.ts, ${mutation}: cluster/${stale.file}.ts must have exactly one ${stale.line}`)
  return {
    simulate(seed, options) {
      planted.names = new Set([mutation])
      return simulate(seed, options)
    }
  }
}

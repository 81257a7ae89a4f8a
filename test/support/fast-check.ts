/** fast-check with a printed seed, so that a failure can be repeated. The long run changes the seed and the number of runs. */
import * as fc from 'fast-check'
import { givenSeed, runsFactor, testSeed } from './long-run.ts'

fc.configureGlobal({ seed: testSeed() })

export * from 'fast-check'
export * as default from './fast-check.ts'

/** Replaces the `assert` of fast-check. */
export function assert<T>(property: fc.Property<T>, { numRuns = 100, ...parameters }: fc.Parameters<T> = {}): Promise<void> {
  return fc.assert(property, { ...parameters, numRuns: numRuns * runsFactor, ...(givenSeed !== undefined && { seed: givenSeed }) })
}

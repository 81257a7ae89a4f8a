/** fast-check with a printed seed, so that a failure can be repeated. The long run changes the seed and the number of runs. */
import * as fc from 'fast-check'
import { givenSeed, runsFactor, testSeed } from './long-run.ts'

fc.configureGlobal({ seed: testSeed() })

export * from 'fast-check'
export * as default from './fast-check.ts'

/** Replaces the `assert` of fast-check. A proxy keeps its overloads for synchronous and asynchronous properties. */
export const assert: typeof fc.assert = new Proxy(fc.assert, {
  apply: (original, _this, [property, { numRuns = 100, ...parameters } = {}]) =>
    original(property, { ...parameters, numRuns: numRuns * runsFactor, ...(givenSeed !== undefined && { seed: givenSeed }) })
})

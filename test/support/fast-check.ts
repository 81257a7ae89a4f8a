/** fast-check with one seed for all properties that name none, so that a failure can be repeated. `TEST_SEED` chooses another one. */
import fc from 'fast-check'

const seed = Number(process.env.TEST_SEED ?? 1)
if (!Number.isSafeInteger(seed)) throw new Error(`TEST_SEED is "${process.env.TEST_SEED}": expected a whole number`)
fc.configureGlobal({ seed })
console.log(`Property tests use seed ${seed}, unless they name their own`)

export { default } from 'fast-check'

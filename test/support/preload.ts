/** Loaded before each test file by `test/run.ts`, to start virtual time and to save CPU time. */
import asyncHooks from 'node:async_hooks'
import { enableCompileCache } from 'node:module'
import { resolve } from 'node:path'

// Each process would otherwise strip the types of some hundred modules. Not by NODE_COMPILE_CACHE, because child processes have other V8
// options, and would overwrite the cache.
enableCompileCache(resolve(import.meta.dirname, '../../node_modules/.cache/tests'))

if (process.env.TEST_CLOCK === 'virtual') (await import('./idle-time.ts')).useIdleTime()

// node:test installs an async hook to learn which test a callback belongs to. Tracking every promise, timer and tick makes some tests four
// times as slow. Without it, an uncaught error fails the file and not the single test, and `describe` must declare its tests before any `await`.
const { createHook } = asyncHooks
asyncHooks.createHook = ({ init }) => {
  const ofTestsOnly: typeof init = (id, type, trigger, resource) => {
    if (type === 'Test') init?.(id, type, trigger, resource)
  }
  return createHook({ init: ofTestsOnly, trackPromises: false })
}
// node:test reports such an error without its stack.
process.on('uncaughtExceptionMonitor', error => console.error(error))

/** Loaded before each test file by `test/run.ts`, to save CPU time. The files also pass without it. */
import asyncHooks from 'node:async_hooks'
import { enableCompileCache } from 'node:module'
import { resolve } from 'node:path'

// Each file would otherwise strip the types of some hundred modules. Not by NODE_COMPILE_CACHE, because child processes have other V8
// options, and would overwrite the cache.
enableCompileCache(resolve(import.meta.dirname, '../../node_modules/.cache/tests'))

// node:test installs an async hook to learn which test a callback belongs to. Tracking every promise makes some tests four times as slow.
// Without it, an unhandled rejection fails the file and not the single test, and `describe` must declare its tests before any `await`.
const { createHook } = asyncHooks
asyncHooks.createHook = options => createHook({ ...options, trackPromises: false })

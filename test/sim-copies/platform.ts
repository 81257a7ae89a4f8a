/**
 * What a peer takes from Node.js without a parameter: timers, the time, random numbers, HTTP calls, and files beside its store. While a
 * simulation runs, they belong to it.
 */
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import net from 'node:net'
import timers from 'node:timers/promises'
import type { Dispatcher } from 'undici'
import { Agent } from '../../src/runtime/http-agent.ts'
import type { Agenda } from '../sim/agenda.ts'
import { replace, takeOver, takeOverTimers } from '../sim/globals.ts'
import type { Random } from '../sim/random.ts'

export type Dispatch = (request: Dispatcher.DispatchOptions, handler: Dispatcher.DispatchHandler) => void

export function takeOverPlatform(agenda: Agenda, random: Random, dispatch: Dispatch): Disposable {
  const undo = new DisposableStack()
  undo.defer(syncBuiltinESMExports)
  undo.use(takeOver(agenda, random))
  undo.use(takeOverTimers(agenda, random))
  undo.use(replace(performance, { now: () => agenda.now }))
  undo.use(replace(timers, { setTimeout: (ms: number, value: unknown) => new Promise(resolve => agenda.after(ms, () => resolve(value))) }))
  undo.use(replace(Agent.prototype, { dispatch }))
  // Events and activity are not kept over a restart.
  const done = async () => {}
  const noFile = () => Promise.reject(Object.assign(new Error('no such file'), { code: 'ENOENT' }))
  const statfs = async () => ({ bsize: 4_096, blocks: 2 ** 28, bavail: 2 ** 27 })
  undo.use(replace(fs, { readFile: noFile, writeFile: done, appendFile: done, rename: done, statfs }))
  // Kubos that cannot dial each other get no tunnel through their peers.
  const refuse = () => {
    throw new Error('a simulated peer has no real network')
  }
  undo.use(replace(net, { createServer: refuse, connect: refuse }))
  syncBuiltinESMExports()
  return undo
}

/**
 * `node bench/counting-daemon.ts CHECKOUT`: the daemon of a checkout, which counts its messages, store calls, Kubo calls and timers. It sends
 * the counts as JSON to each client of the socket `counts` in its folder.
 */
import { subscribe } from 'node:diagnostics_channel'
import { createRequire, enableCompileCache } from 'node:module'
import { createServer } from 'node:net'
import { basename, join } from 'node:path'
import type { ClassicLevel } from 'classic-level'

const [checkout = ''] = process.argv.slice(2)
const counts: Record<string, number> = {}

enableCompileCache(join(checkout, 'node_modules/.cache/flotilla-counting'))
await countMessages()
countStoreCalls()
countKuboCalls()
countTimers()
createServer(socket => socket.end(JSON.stringify(counts)))
  .listen(join(process.env.FLOTILLA_PATH ?? '', 'counts'))
  .unref()
const { main }: typeof import('../cli/main.ts') = await import(join(checkout, 'cli/main.ts'))
await main(['daemon'])

function count(name: string, times = 1): void {
  counts[name] = (counts[name] ?? 0) + times
}

/** Has `listener` called after each call of a method. */
function observe<Owner, Args extends unknown[]>(owner: Owner, method: keyof Owner, listener: (self: Owner, ...args: Args) => void): void {
  const original = owner[method] as (...args: Args) => unknown
  owner[method] = function (this: Owner, ...args: Args): unknown {
    const result = original.apply(this, args)
    listener(this, ...args)
    return result
  } as Owner[keyof Owner]
}

async function countMessages(): Promise<void> {
  const { Network }: typeof import('../cluster/net/network.ts') = await import(join(checkout, 'cluster/net/network.ts'))
  const { decodeMessage }: typeof import('../cluster/consensus/codec.ts') = await import(join(checkout, 'cluster/consensus/codec.ts'))
  observe(Network.prototype, 'call', (_, _to: string, method: string) => count(`call ${method}`))
  observe(Network.prototype, 'send', ({ self }, to: string, channel: string, payload: Uint8Array) =>
    count(`message ${channel === 'raft' ? decodeMessage(payload, { from: self, to }).type : channel}`)
  )
}

function countStoreCalls(): void {
  const { prototype }: typeof ClassicLevel = createRequire(join(checkout, 'package.json'))('classic-level').ClassicLevel
  const nameOf = ({ location }: { readonly location: string }): string => `store ${basename(location)}`
  observe(prototype, 'getSync', store => count(`${nameOf(store)}: read`))
  observe(prototype, 'getMany', (store, keys: readonly unknown[]) => count(`${nameOf(store)}: read`, keys.length))
  observe(prototype, 'iterator', store => count(`${nameOf(store)}: scan`))
  const open: () => ReturnType<ClassicLevel['batch']> = prototype.batch
  Object.assign(prototype, {
    batch(this: ClassicLevel): unknown {
      const batch = open.call(this)
      observe(batch, 'write', (_, { sync }: { readonly sync: boolean }) => {
        count(`${nameOf(this)}: write, ${sync ? 'synced' : 'not synced'}`)
        count(`${nameOf(this)}: rows written`, batch.length)
      })
      return batch
    }
  })
}

function countKuboCalls(): void {
  subscribe('undici:request:create', message => {
    const { path } = (message as { readonly request: { readonly path: string } }).request
    const [command, query] = path.replace('/api/v0/', '').split('?')
    count(`Kubo ${command} ${new URLSearchParams(query).get('type') ?? ''}`.trim())
  })
}

function countTimers(): void {
  for (const name of ['setTimeout', 'setInterval'] as const) {
    const set = globalThis[name]
    const counted = (run: (...args: unknown[]) => void, ms: number, ...args: unknown[]): unknown => {
      count('timers set')
      return set(() => {
        count('timers fired')
        run(...args)
      }, ms)
    }
    Object.assign(globalThis, { [name]: counted })
  }
}

/**
 * `flotilla state import --content-from`: imports pins together with their content, which this command fetches from HTTP gateways. No peer
 * learns their addresses.
 */

import { Readable } from 'node:stream'
import { missingBlockJson } from '../../src/api/json/blocks.ts'
import type { FlotillaClient } from '../../src/client/node-client.ts'
import { peerUnreachable, reworded } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { counted } from '../../src/text/counted.ts'
import type { ImportOptions } from '../../src/types.ts'
import { Failed, incompleteExitCode, noteLine, Progress, printJson, printLine, sizeOrDash } from '../output.ts'
import { type Filled, fillCluster } from './fill.ts'
import { GatewayClient } from './gateway-client.ts'
import { GatewaySource } from './gateway-source.ts'
import type { ImportSource } from './import-source.ts'

/** Without a terminal, progress is a line of its own this often. */
const loggedMs = 60_000
const shownMs = 250

export class Rescue implements AsyncDisposable {
  readonly #gateways: readonly GatewayClient[]

  /** @throws ClusterError `invalid` */
  constructor(addresses: readonly string[], { timeoutMs }: { readonly timeoutMs: number }) {
    this.#gateways = addresses.map(address => new GatewayClient(address, { timeoutMs, onNote: noteLine }))
  }

  /** A mistyped address must not end in a list of all pins. @throws ClusterError `peer_unreachable` if no gateway answers */
  async requireGateway(): Promise<void> {
    const reasons = await Promise.all(this.#gateways.map(gateway => gateway.probe()))
    if (reasons.every(reason => reason !== undefined)) {
      const all = this.#gateways.map(({ name }, at) => `${name} cannot be used: ${reasons[at]}`)
      throw peerUnreachable(`${all.join('; ')}; nothing was imported`)
    }
    for (const [at, reason] of reasons.entries()) if (reason !== undefined) this.#gateways[at]?.giveUp(reason)
  }

  /** Prints each pin that is not whole, and a summary. @throws Failed if there is one */
  async run(client: FlotillaClient, { pins, notes }: ImportSource, { json, ...options }: ImportOptions & { json: boolean }): Promise<void> {
    const tally = { pins: 0, whole: 0, incomplete: 0, expired: 0, blocks: 0, bytes: 0 }
    const startMs = performance.now()
    const fetched = () => `${sizeOrDash(tally.bytes)} in ${counted(tally.blocks, 'block')} fetched`
    const progress = () =>
      `${tally.pins} of ${counted(notes.pins, 'pin')}, ${fetched()}, ${sizeOrDash(Math.round((1_000 * tally.bytes) / (performance.now() - startMs)))}/s`
    const outcomes = fillCluster(client, pins, {
      sources: this.#gateways.map(gateway => new GatewaySource(gateway)),
      // It is an import all the same, and the Kubos may find the rest in the network.
      pinsIncomplete: true,
      pin: batch => Array.fromAsync(client.importPins(Readable.from(batch), { ...options, isFilling: true })),
      onBlock({ bytes }) {
        tally.blocks++
        tally.bytes += bytes.length
      }
    })
    try {
      using line = new Progress({ logMs: loggedMs })
      using _timer = systemClock.every(shownMs, () => line.show(progress()))
      for await (const filled of outcomes) {
        const kind = filled.outcome === 'pinned' ? 'whole' : filled.outcome === 'expired' ? 'expired' : 'incomplete'
        tally.pins++
        tally[kind]++
        if (kind === 'incomplete') this.#list(filled, json)
      }
    } catch (error) {
      throw reworded(error, message => `${message} (after ${counted(tally.pins, 'pin')}: solve the problem and run it again to resume)`)
    }
    const expired = tally.expired > 0 ? `, ${tally.expired} expired` : ''
    const summary = `${counted(tally.pins, 'pin')}: ${tally.whole} whole, ${tally.incomplete} not whole${expired}; ${fetched()}`
    if (json) printJson({ ...tally, done: true })
    else printLine(tally.incomplete > 0 ? `# ${summary}` : summary)
    if (tally.incomplete === 0) return
    noteLine('run the command again, or with another gateway: it fetches only what is still missing')
    throw new Failed(undefined, { exitCode: incompleteExitCode })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#gateways.map(gateway => gateway[Symbol.asyncDispose]()))
  }

  /** The lines are a list that `state import` reads. */
  #list({ root: { cid, name }, outcome, reason, missing }: Filled, json: boolean): void {
    if (json) printJson({ cid, name, outcome, reason, missing: missing.map(missingBlockJson.write) })
    else printLine(`${cid}  # ${name === '' ? '' : `${name}: `}${reason}`)
  }
}

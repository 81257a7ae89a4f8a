/** Timeouts of the consensus. SIGUSR2 changes them while the peer runs. */
import { messageOf } from '../../src/errors.ts'
import type { openLog } from '../../src/runtime/log.ts'
import type { Config } from '../config/config.ts'
import { loadConfig } from '../config/file.ts'

const tickMs = 50
/** Heartbeats in one election timeout. */
const heartbeats = 4

export class Timing {
  readonly raft = { tickMs, electionMs: 0, heartbeatMs: 0 }
  readonly proposals = { timeoutMs: 0, countMax: 20_000, bytesMax: 64 << 20 }

  constructor(config: Config) {
    this.#set(config)
  }

  /**
   * Until disposal, SIGUSR2 makes the peer read the file again. Timeouts and the log level change at once, other keys at the next start.
   */
  reloadOnSignal(file: string, log: ReturnType<typeof openLog>): Disposable {
    const read = async () => {
      try {
        const { config } = await loadConfig(file)
        this.#set(config)
        log.level = config.flotilla.logLevel
        log.info({ electionMs: this.raft.electionMs, proposeMs: this.proposals.timeoutMs }, 'timeouts read again')
      } catch (error) {
        log.error({ reason: messageOf(error) }, 'timeouts stay as they are')
      }
    }
    const onSignal = () => void read()
    process.on('SIGUSR2', onSignal)
    return { [Symbol.dispose]: () => process.off('SIGUSR2', onSignal) }
  }

  #set({ consensus, flotilla }: Config): void {
    // An election timeout is at least three heartbeats, and a heartbeat at least one tick.
    const electionMs = Math.max(3 * tickMs, consensus.raft.heartbeatTimeoutMs)
    this.raft.electionMs = electionMs
    this.raft.heartbeatMs = Math.max(tickMs, electionMs / heartbeats)
    this.proposals.timeoutMs = flotilla.proposeTimeoutMs
  }
}

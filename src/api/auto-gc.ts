/** An operator can pause automatic garbage collections, and lift their pauses. */
import type { Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { doc } from './descriptions.ts'
import * as param from './params.ts'

export interface GcPauseOptions {
  /** Default: until it is lifted. */
  readonly forMs?: number | undefined
  /** For other operators, who see it in the status. At most 200 characters. */
  readonly reason?: string | undefined
}

export interface GcResumeOptions {
  /** Also lifts the pauses that the cluster has begun by itself, and so gives up the blocks that they protect. A later cause pauses again. */
  readonly all?: boolean | undefined
}

export interface AutoGcApi {
  /**
   * Pauses the automatic garbage collections of all members, and stops those that run. It replaces an earlier pause of an operator.
   * @throws ClusterError `invalid`, `older_peers`, `no_leader`, `not_ready`
   */
  pauseAutoGc(options?: GcPauseOptions & Signed): Promise<void>

  /**
   * Lifts the pause that {@link pauseAutoGc} has set.
   * @throws ClusterError `older_peers`, `no_leader`, `not_ready`
   */
  resumeAutoGc(options?: GcResumeOptions & Signed): Promise<void>
}

const errors = { 409: 'a member runs a version that does not support it' }

export const autoGcCalls: Declarations<AutoGcApi> = {
  pauseAutoGc: {
    route: 'POST /ipfs/gc/pause',
    doc: doc('pauses automatic garbage collections', { errors }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    options: {
      forMs: param.duration('for', doc('the length of the pause, such as `48h`', { absent: 'until it is lifted', examples: ['48h'] })),
      reason: param.text('reason', doc('a text of up to 200 characters, which the status shows'))
    }
  },
  resumeAutoGc: {
    route: 'DELETE /ipfs/gc/pause',
    doc: doc("lifts an operator's pause of automatic garbage collections", { errors }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    options: { all: param.flag('all', doc('`true`: also lifts the pauses that the cluster has begun by itself', { absent: '`false`' })) }
  }
}

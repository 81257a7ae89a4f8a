/** What a migration has found and done on this machine, so that the command can be repeated. It may hold secrets. */
import { join } from 'node:path'
import { cannotStart, tryParse } from '../../src/errors.ts'
import { readIfExists, syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import type { Multiaddr, PeerId } from '../../src/types.ts'
import { installedFolder } from '../folder/installed-folder.ts'
import type { Service } from './services.ts'

export interface Participant {
  readonly id: PeerId
  /** Empty if the peer has not answered. */
  readonly name: string
  /** Each ends with the id. */
  readonly addresses: readonly Multiaddr[]
}

/** In their order. Up to `ready`, the old system can simply be started again. */
const steps = ['planned', 'ready', 'agreed', 'retired', 'imported', 'confirmed', 'done'] as const
type Step = (typeof steps)[number]

export interface MigrationState {
  readonly isBack: boolean
  /** The last step that is complete. */
  readonly step: Step
  readonly self: PeerId
  readonly ipfsCluster: Service
  readonly flotilla: Service
  /** Whether ipfs-cluster uses Raft, and not CRDT. */
  readonly hasRaft: boolean
  /** Sorted by id, with this machine's. Empty until all are ready. */
  readonly peers: readonly Participant[]
  /** What the file of pins has. `round` is the marker of the round in which it was written. */
  readonly list?: { readonly round: string; readonly hash: string; readonly pins: number } | undefined
  /** Whether this machine imports its list into flotilla. One of several equal lists is enough. */
  readonly isImporter?: boolean
}

export class Journal {
  readonly folder: string
  #state: MigrationState

  constructor(state: MigrationState) {
    this.folder = journalFolderOf(state.flotilla.folder)
    this.#state = state
  }

  /** @throws ClusterError `cannot_start` */
  static async read(flotillaFolder: string): Promise<MigrationState | undefined> {
    const file = join(journalFolderOf(flotillaFolder), 'state.json')
    const text = await readIfExists(file)
    if (text === undefined) return undefined
    const state: MigrationState | undefined = tryParse(() => JSON.parse(text))
    if (state === undefined || !steps.includes(state?.step)) throw cannotStart(`${file} is damaged, so the migration cannot continue`)
    // The folder may have been moved since, such as for "flotilla install".
    return { ...state, flotilla: { ...state.flotilla, folder: flotillaFolder } }
  }

  get state(): MigrationState {
    return this.#state
  }

  get pinsFile(): string {
    return join(this.folder, 'pins.ndjson')
  }

  has(step: Step): boolean {
    return steps.indexOf(this.#state.step) >= steps.indexOf(step)
  }

  async save(changes: Partial<MigrationState>): Promise<void> {
    this.#state = { ...this.#state, ...changes }
    await writeAtomically(join(this.folder, 'state.json'), `${JSON.stringify(this.#state, null, 2)}\n`)
    await syncFolder(this.folder)
  }
}

/** The journal names programs that root runs, so the user of the service must not be able to change it. */
export function journalFolderOf(flotillaFolder: string): string {
  return flotillaFolder === installedFolder ? `${installedFolder}-migration` : join(flotillaFolder, 'migration')
}

export function nameOf({ id, name }: Participant): string {
  return name || id
}

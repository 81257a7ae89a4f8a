/** Reads and changes `Datastore.Spec`, which says where Kubo keeps its blocks. It can have credentials, so it is never logged or reported. */
import { settingOf } from './recommended-settings.ts'

export const specKey = 'Datastore.Spec'

/**
 * An operator opts out of syncing by setting this key to `false`. Kubo ignores it. `"sync": false` cannot serve as the choice, because it
 * is Kubo's default.
 */
export const syncChoiceKey = 'Datastore.Spec.flotillaSync'

/**
 * {@link applySync} for a shell. `ipfs config` cannot address a key in a list, and the whole specification as its argument would show
 * credentials in the list of processes. It has no backslash or single quote, so that it also fits into a systemd unit.
 */
export const syncScript =
  `[ "$(ipfs config ${syncChoiceKey} 2>/dev/null)" = false ] && value=false || value=true; ` +
  'sed -i -E "/^  .Datastore.:/,/^  [}]/ { /^ *.sync.:/ s/true|false/$value/; }" "$IPFS_PATH/config"'

/** Makes flatfs sync each block, or none after an opt-out. Otherwise Kubo syncs a pin but not its blocks: `Sync` of go-ds-flatfs does nothing. */
export function applySync(config: object): void {
  const store = blockstoreOf(config)
  if (store?.type === 'flatfs') store.sync = isSyncWanted(config)
}

/**
 * The specification after {@link applySync}, unless that changes nothing. Kubo starts with it, because it compares only the layout with its
 * file `datastore_spec`, and `sync` is no part of that.
 */
export function specChange(config: object): readonly { readonly key: string; readonly value: unknown }[] {
  const changed = structuredClone(config)
  applySync(changed)
  return isUnsynced(changed) === isUnsynced(config) ? [] : [{ key: specKey, value: settingOf(changed, specKey) }]
}

/** Whether a power cut can empty blocks. Kubo's databases sync their blocks with each pin. */
export function isUnsynced(config: object): boolean {
  const store = blockstoreOf(config)
  return store?.type === 'flatfs' && store.sync !== true
}

export function isSyncWanted(config: object): boolean {
  // Without `--json`, `ipfs config` stores a string.
  return String(settingOf(config, syncChoiceKey)) !== 'false'
}

/** Such as `flatfs` or `pebbleds`. */
export function blockstoreType(config: object): string | undefined {
  return blockstoreOf(config)?.type
}

/** Where a Kubo keeps its data. A path that is not absolute is below `$IPFS_PATH`. */
export interface RepositoryLayout {
  readonly blocks: string
  /** The other datastores, which Kubo's count of bytes includes. */
  readonly others: readonly string[]
  /** `Addresses.API`. Kubo writes one of them into its folder while it runs. */
  readonly apiAddresses: readonly string[]
}

/** `undefined` if the blocks are in no folder, as with S3. */
export function layoutIn(config: object): RepositoryLayout | undefined {
  const blocks = blockstoreOf(config)?.path
  if (blocks === undefined) return undefined
  const others = pathsIn(specOf(config)).filter(path => path !== blocks)
  return { blocks, others, apiAddresses: [settingOf(config, 'Addresses.API')].flat().filter(address => typeof address === 'string') }
}

interface Spec {
  readonly path?: string
  readonly type?: string
  readonly mountpoint?: string
  readonly mounts?: readonly Spec[]
  /** The datastore inside a wrapper, such as `measure`. */
  readonly child?: Spec
  sync?: boolean
}

function blockstoreOf(config: object): Spec | undefined {
  return innermost(specOf(config))
}

function specOf(config: object): Spec | undefined {
  return settingOf(config, specKey) as Spec | undefined // Kubo does not start with another shape
}

function pathsIn(spec: Spec | undefined): readonly string[] {
  if (spec === undefined) return []
  return spec.path ? [spec.path] : [spec.child, ...(spec.mounts ?? [])].flatMap(pathsIn)
}

function innermost(spec: Spec | undefined): Spec | undefined {
  const mountedAt = (path: string): Spec | undefined => spec?.mounts?.find(({ mountpoint }) => mountpoint === path)
  const inner = spec?.child ?? mountedAt('/blocks') ?? mountedAt('/')
  return inner ? innermost(inner) : spec
}

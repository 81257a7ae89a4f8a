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

interface Spec {
  readonly type?: string
  readonly mountpoint?: string
  readonly mounts?: readonly Spec[]
  /** The datastore inside a wrapper, such as `measure`. */
  readonly child?: Spec
  sync?: boolean
}

function blockstoreOf(config: object): Spec | undefined {
  return innermost(settingOf(config, specKey) as Spec | undefined) // Kubo does not start with another shape
}

function innermost(spec: Spec | undefined): Spec | undefined {
  const mountedAt = (path: string): Spec | undefined => spec?.mounts?.find(({ mountpoint }) => mountpoint === path)
  const inner = spec?.child ?? mountedAt('/blocks') ?? mountedAt('/')
  return inner ? innermost(inner) : spec
}

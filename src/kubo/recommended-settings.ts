/**
 * The settings that a Kubo in a cluster should have. `flotilla up` and the tests apply this list, each peer writes its safety settings,
 * and the files for Docker Compose, systemd and Kubernetes are printed from it (`test/docs/kubo-settings.ts`).
 * The same holds for syncing, which has no key of its own (`datastore.ts`).
 */

export interface RecommendedSetting {
  /** The key as `ipfs config` takes it. */
  readonly key: string
  readonly value: boolean | number
  /** Kubo has this value if the key is unset. */
  readonly isDefault?: true
  /** The first version of Kubo that has the key. */
  readonly since?: string
  /** What the value achieves, as the end of a sentence that begins with "so that". */
  readonly purpose: string
  /**
   * What another value means.
   * - `safety`: content is less safe, so the peer overwrites it.
   * - `tuning`: the operator has chosen it, so only a Kubo without any value needs ours.
   * - `network`: it may suit a Kubo that others have set up, such as one behind a home router.
   */
  readonly kind: 'safety' | 'tuning' | 'network'
}

export const hashOnReadKey = 'Datastore.HashOnRead'
export const keyCacheKey = 'Datastore.BlockKeyCacheSize'

export const recommendedSettings: readonly RecommendedSetting[] = [
  { key: hashOnReadKey, value: true, kind: 'safety', purpose: 'Kubo serves no corrupt block' },
  { key: keyCacheKey, value: 0, since: '0.33.0', kind: 'safety', purpose: 'no cache keeps a corrupt block from being replaced' },
  {
    key: 'Datastore.WriteThrough',
    value: true,
    isDefault: true,
    since: '0.33.0',
    kind: 'safety',
    purpose: 'a corrupt block can be overwritten'
  },
  {
    key: 'Internal.Bitswap.MaxOutstandingBytesPerPeer',
    value: 8 * 2 ** 20,
    kind: 'tuning',
    purpose: 'large files reach distant Kubos sooner'
  },
  { key: 'Discovery.MDNS.Enabled', value: false, kind: 'network', purpose: 'Kubo does not search the local network for nodes' },
  { key: 'Swarm.DisableNatPortMap', value: true, kind: 'network', purpose: 'Kubo opens no port on a router' }
]

/** The recommended settings that a configuration of Kubo lacks. */
export function missingSettings(config: unknown): readonly RecommendedSetting[] {
  return recommendedSettings.filter(({ key, value, kind, isDefault }) => {
    const present = settingOf(config, key)
    if (present === undefined) return !isDefault
    return kind !== 'tuning' && present !== value
  })
}

/** The value of a key in a configuration of Kubo. `undefined` if it is unset, for which Kubo often writes `null`. */
export function settingOf(config: unknown, key: string): unknown {
  let value = config
  for (const name of key.split('.')) value = typeof value === 'object' && value !== null ? Reflect.get(value, name) : undefined
  return value ?? undefined
}

export function configCommand({ key, value }: RecommendedSetting): string {
  return `ipfs config --json ${key} ${value}`
}

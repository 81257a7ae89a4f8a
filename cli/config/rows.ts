/** A row describes one configuration key: its path, environment variable, type, default and help. */
import type { Kind } from './kinds.ts'

export interface Row<T> {
  /** Path in `service.json`, such as `cluster.peername`. */
  readonly path: string
  /** Environment variable that overrides the file. */
  readonly variable: string
  readonly kind: Kind<T>
  readonly default: T
  readonly help: string
  /** Default on the reference page, if the real one depends on the machine. */
  readonly shownDefault: string | undefined
  /** Path of the row from which this one inherits its default. New files leave this key out. */
  readonly inherits: string | undefined
  /** Value in new files, if it is safer than the default. Older files without the key rely on the default. */
  readonly inNewFile: T | undefined
  /** Whether new files leave the key out, because it exists only during an operation, or only in few clusters. */
  readonly isTemporary: boolean
  /** Whether the value is checked but has no effect. Files with another value than the default get a warning. */
  readonly isInert: boolean
}

type Draft<T> = Omit<Row<T>, 'path' | 'variable'> & { readonly key: string }
type Section<Drafts> = { readonly [K in keyof Drafts]: Drafts[K] extends Draft<infer T> ? Row<T> : never }

export interface ConfigKey {
  /** Path of the value in `Config`. */
  readonly names: readonly string[]
  readonly row: Row<unknown>
}

type Exceptions<T> = { readonly shownDefault?: string; readonly inherits?: string; readonly inNewFile?: T; readonly isTemporary?: boolean }

export function row<T>(
  key: string,
  kind: Kind<T>,
  initial: NoInfer<T>,
  help: string,
  { shownDefault, inherits, inNewFile, isTemporary = false }: Exceptions<NoInfer<T>> = {}
): Draft<T> {
  return { key, kind, default: initial, help, shownDefault, inherits, inNewFile, isTemporary, isInert: false }
}

/** A row that is checked but has no effect. */
export function inert<T>(key: string, kind: Kind<T>, initial: NoInfer<T>, help: string): Draft<T> {
  return { ...row(key, kind, initial, help), isInert: true }
}

/** Rows with their paths and variables. @param section path of the section in `service.json` */
export function keySection<const Drafts extends Readonly<Record<string, Draft<unknown>>>>(
  section: string,
  drafts: Drafts
): Section<Drafts> {
  const named = Object.entries(drafts).map(([name, { key, ...row }]) => {
    const path = `${section}.${key}`
    return [name, { ...row, path, variable: variableOf(path) }]
  })
  return Object.fromEntries(named)
}

/** `CLUSTER_<component>_<key>` without other underscores, as in ipfs-cluster; for the section `cluster` only `CLUSTER_<key>`. */
export function variableOf(path: string): string {
  const [key = '', component = 'cluster'] = path.split('.').toReversed()
  const names = component === 'cluster' ? [key] : [component, key]
  return ['CLUSTER', ...names.map(name => name.replaceAll('_', '').toUpperCase())].join('_')
}

/** Every row of a table with its path in that table, in order. */
export function configKeysIn(table: object, names: readonly string[]): readonly ConfigKey[] {
  return Object.entries(table).flatMap(([name, entry]) => {
    const here = [...names, name]
    return 'kind' in entry ? [{ names: here, row: entry as Row<unknown> }] : configKeysIn(entry, here)
  })
}

/** Settings of `service.json` that are set once for the whole cluster. */
import type { Abortable } from '../runtime/lifetime.ts'
import type { Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, doc, serverOnly } from './descriptions.ts'
import { field, object, optional } from './json/fields.ts'
import { choice, list, text, textMap, texts } from './json/values.ts'
import * as param from './params.ts'

export interface ConfigEntry {
  /** The path in `service.json`, such as `flotilla.pin_wait`. */
  readonly key: string
  /** The value on the peer that answers, written as in an environment variable. */
  readonly value: string
  /** Only a value from `cluster` holds for all peers. */
  readonly source: 'cluster' | 'variable' | 'file' | 'default'
}

export interface ClusterConfig {
  readonly settings: readonly ConfigEntry[]
  /** Sentences for the operator: where members differ, or what follows from a change. */
  readonly notes: readonly string[]
}

/** A key may lack its section. */
export interface ConfigEdit {
  readonly set?: Readonly<Record<string, string>> | undefined
  /** For these keys, each peer follows its own file again. */
  readonly unset?: readonly string[] | undefined
}

export interface ConfigApi {
  /** All keys that can be set for the cluster. It works without a quorum. */
  config(options?: Abortable): Promise<ClusterConfig>

  /**
   * Changes all these keys or none, and returns them once the members that answer have applied them.
   * @throws ClusterError `invalid`; `refused` if no administrator could log in afterwards; `older_peers`, `no_leader`, `not_ready`
   */
  changeConfig(edit: ConfigEdit, options?: Signed): Promise<ClusterConfig>
}

export const configEntryJson = object<ConfigEntry>({
  key: field('key', text),
  value: field('value', text),
  source: field('source', choice(['cluster', 'variable', 'file', 'default'], 'file'))
})

export const clusterConfigJson = object<ClusterConfig>({ settings: field('settings', list(configEntryJson)), notes: field('notes', texts) })
component(clusterConfigJson, 'ClusterConfig', 'Settings as they apply on the peer that answers.')

const editJson = object<ConfigEdit>({ set: optional('set', textMap), unset: optional('unset', texts) })

export const configCalls: Declarations<ConfigApi> = {
  config: {
    route: 'GET /config',
    doc: doc('lists the settings that can be set for the whole cluster'),
    right: 'read',
    customers: 'refused',
    returns: clusterConfigJson
  },
  changeConfig: {
    route: 'POST /config',
    doc: doc('changes settings for the whole cluster', {
      errors: { 409: 'no administrator could log in afterwards, or a member runs a version that does not support it' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [
      param.jsonBody(
        editJson,
        serverOnly({ bytesMax: 8 << 10, tooLong: 'a change of settings has at most 8 KiB' }),
        doc('the values to set, as texts by their keys, and the keys to unset')
      )
    ],
    returns: clusterConfigJson
  }
}

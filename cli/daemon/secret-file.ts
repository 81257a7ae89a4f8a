/**
 * The secrets of the network in the `service.json` of a running peer. They are replaced there, so that the next start uses the new ones.
 */
import type { startPeer } from '../../cluster/peer.ts'
import { Secret } from '../../src/secret.ts'
import type { Config } from '../config/config.ts'
import { textIn, type Variables } from '../config/environment.ts'
import { editConfig, loadConfig } from '../config/file.ts'
import { variableOf } from '../config/rows.ts'

type SecretKeeper = Parameters<typeof startPeer>[1]['secrets']
type NetworkSecrets = NonNullable<SecretKeeper['present']>

const keys = { current: 'cluster.secret', next: 'flotilla.next_secret', previous: 'flotilla.previous_secret' } as const

export class SecretFile implements SecretKeeper {
  readonly #file: string
  readonly #variables: Variables
  #present: NetworkSecrets | null

  /** @param config the content of `file`, with `variables` applied */
  constructor(file: string, config: Config, variables: Variables) {
    this.#file = file
    this.#variables = variables
    this.#present = secretsOf(config)
  }

  get present(): NetworkSecrets | null {
    return this.#present
  }

  async hindrance(): Promise<string> {
    const names = Object.values(keys).flatMap(key => [variableOf(key), `${variableOf(key)}_FILE`])
    const name = names.find(name => textIn(this.#variables, name) !== undefined)
    if (name !== undefined) {
      const way = 'put the secret into cluster.secret of its service.json, and start it without the variable'
      return `takes its secret from the variable ${name}, so a new one would be lost at its next start: ${way}`
    }
    // No variable sets a secret, but the file may be valid only together with the others.
    const inFile = secretsOf((await loadConfig(this.#file, this.#variables)).config)
    const isAsItRuns = Buffer.compare(inFile?.current ?? Buffer.of(), this.#present?.current ?? Buffer.of()) === 0
    return isAsItRuns ? '' : 'has another secret in its service.json than it runs with: start it again'
  }

  async keep(secrets: NetworkSecrets): Promise<void> {
    const values = Object.entries(keys).map(([name, key]) => {
      const value = secrets[name as keyof typeof keys] // `name` is one of the keys of `keys`
      return [key, value && new Secret(value)]
    })
    await editConfig(this.#file, Object.fromEntries(values))
    this.#present = secrets
  }
}

function secretsOf({ cluster, flotilla }: Config): NetworkSecrets | null {
  if (cluster.secret === null) return null
  return {
    current: cluster.secret.reveal(),
    next: flotilla.nextSecret?.reveal() ?? null,
    previous: flotilla.previousSecret?.reveal() ?? null
  }
}

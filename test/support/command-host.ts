/** Runs commands with the same environment variables, and with a text as stdin. */
import { type HostedOutcome, runInSharedProcess } from './command-process.ts'

export class CommandHost implements AsyncDisposable {
  readonly #env: Readonly<Record<string, string>>
  #last: Promise<HostedOutcome> | undefined

  constructor(variables: Readonly<Record<string, string>>) {
    this.#env = { PATH: process.env.PATH ?? '', ...variables }
  }

  run(words: readonly string[], stdin = ''): Promise<HostedOutcome> {
    this.#last = runInSharedProcess({ words, env: this.#env, stdin })
    return this.#last
  }

  /** Waits for the last command. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#last
  }
}

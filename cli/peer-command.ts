/** Defines the commands that call a running peer. It is apart from `command.ts`, so that other commands do not load the client. */
import type { ArgumentsCamelCase } from 'yargs'
import type { FlotillaClient } from '../src/client/node-client.ts'
import { type Command, command, type Definition } from './command.ts'
import { type CommonOptions, connect } from './connection.ts'
import { tuneForFewCalls } from './v8-flags.ts'

interface PeerDefinition<Options> extends Omit<Definition<Options>, 'handler'> {
  /** The client makes no request before the handler calls it, and is closed afterwards. */
  readonly handler: (options: ArgumentsCamelCase<Options>, client: FlotillaClient) => Promise<void>
}

export function peerCommand<Options extends CommonOptions = CommonOptions>({ handler, ...definition }: PeerDefinition<Options>): Command {
  return command<Options>({
    ...definition,
    async handler(options) {
      tuneForFewCalls()
      await using client = connect(options)
      await handler(options, client)
    }
  })
}

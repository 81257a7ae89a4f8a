/**
 * Makes a client from the common options: the address from `--host`, FLOTILLA_HOST or the default, the password from FLOTILLA_BASIC_AUTH, the
 * token from FLOTILLA_TOKEN or the file that FLOTILLA_TOKEN_FILE names.
 */
import { readFileSync } from 'node:fs'
import { FlotillaClient } from '../src/client.ts'
import { invalid, messageOf } from '../src/errors.ts'
import { withoutLogin } from '../src/secret.ts'
import { contentOf, environment, pathIn, textIn, type Variables } from './config/environment.ts'

/** Options of every command. */
export interface CommonOptions {
  /** Multiaddress, URL, or host and port of a REST API. */
  readonly host: string | undefined
  readonly json: boolean
}

/** Host and port, as `up` prints them, and perhaps a path. If the text can only be a host, the port may be missing. */
const hostAndPort = /^([\w.-]+|\[[0-9a-f:.]+\])(:\d{1,5}(?:\/.*)?)$/i
const hostAlone = /^(localhost|[\w-]+(?:\.[\w-]+)+|\[[0-9a-f:.]+\])$/i

/** The password is not an option, because every process list shows arguments. */
export function connect({ host }: Pick<CommonOptions, 'host'>): FlotillaClient {
  const variables = environment()
  const address = host ?? textIn(variables, 'FLOTILLA_HOST')?.trim() ?? '/ip4/127.0.0.1/tcp/9094'
  const [, name, port = ':9094'] = hostAndPort.exec(address) ?? hostAlone.exec(address) ?? []
  if (name === undefined && !/^(\/|https?:\/\/)/i.test(address)) {
    throw invalid(
      `"${withoutLogin(address)}" is not a multiaddress, URL or host:port: expected text like 127.0.0.1:9094 or https://example.org/cluster`
    )
  }
  return new FlotillaClient({
    address: name === undefined ? address : `http://${name}${port}`,
    basicAuth: textIn(variables, 'FLOTILLA_BASIC_AUTH'),
    token: tokenIn(variables)
  })
}

function tokenIn(variables: Variables): string | undefined {
  const file = pathIn(variables, 'FLOTILLA_TOKEN_FILE')
  const token = textIn(variables, 'FLOTILLA_TOKEN')?.trim()
  if (token !== undefined || file === undefined) return token
  try {
    return contentOf(readFileSync(file, 'utf8')).trim()
  } catch (error) {
    throw invalid(`FLOTILLA_TOKEN_FILE cannot be read: ${messageOf(error)}`, error)
  }
}

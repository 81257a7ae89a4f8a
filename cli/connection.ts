/**
 * Makes a client from the common options: the address from `--host`, FLOTILLA_HOST or the default, the password from FLOTILLA_BASIC_AUTH, the
 * token from FLOTILLA_TOKEN or the file that FLOTILLA_TOKEN_FILE names.
 */

import { readFileSync } from 'node:fs'
import type { ClientSettings } from '../src/client/calls.ts'
import { FlotillaClient } from '../src/client/node-client.ts'
import { invalid, messageOf } from '../src/errors.ts'
import { withoutLogin } from '../src/secret.ts'
import { socketAddressOf, urlOf } from '../src/text/address.ts'
import { contentOf, decodeText, environment, isEmptyIn, pathIn, textIn, type Variables } from './config/environment.ts'
import { codeOf } from './files.ts'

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
export function connect(options: Pick<CommonOptions, 'host'>): FlotillaClient {
  return new FlotillaClient(clientSettings(options))
}

export function clientSettings(options: Pick<CommonOptions, 'host'>): ClientSettings {
  return { address: addressOf(options), ...loginIn(environment()) }
}

/** The machine that {@link connect} contacts, as in a URL. */
export function contactedHost(options: Pick<CommonOptions, 'host'>): string {
  const address = addressOf(options)
  if (address.startsWith('/unix')) return 'localhost'
  return new URL(address.startsWith('/') ? urlOf(socketAddressOf(address)) : address).hostname
}

function addressOf({ host }: Pick<CommonOptions, 'host'>): string {
  const address = host ?? textIn(environment(), 'FLOTILLA_HOST')?.trim() ?? '/ip4/127.0.0.1/tcp/9094'
  const [, name, port = ':9094'] = hostAndPort.exec(address) ?? hostAlone.exec(address) ?? []
  if (name === undefined && !/^(\/|https?:\/\/)/i.test(address)) {
    throw invalid(
      `"${withoutLogin(address)}" is not a multiaddress, URL or host:port: expected text like 127.0.0.1:9094 or https://example.org/cluster`
    )
  }
  return name === undefined ? address : `http://${name}${port}`
}

/**
 * An empty token is refused, unless there is another login. The call would go out without one, and a port that has no passwords lets such a caller do everything.
 * @throws ClusterError `invalid`, whose message contains no secret
 */
function loginIn(variables: Variables): { readonly token?: string; readonly basicAuth?: string } {
  const token = textIn(variables, 'FLOTILLA_TOKEN')
  if (token !== undefined) return { token: tokenOf(token, 'FLOTILLA_TOKEN') }
  const file = pathIn(variables, 'FLOTILLA_TOKEN_FILE')
  if (file !== undefined) return { token: tokenOf(tokenFileText(file), `the file ${file} of FLOTILLA_TOKEN_FILE`) }
  const basicAuth = textIn(variables, 'FLOTILLA_BASIC_AUTH')
  if (basicAuth === undefined) {
    const empty = ['FLOTILLA_TOKEN', 'FLOTILLA_TOKEN_FILE'].find(name => isEmptyIn(variables, name))
    if (empty !== undefined) throw invalid(`${empty} is set, but empty: give it a value, or unset it`)
    return {}
  }
  if (/^[^:]*:\s*$/.test(basicAuth)) throw invalid('FLOTILLA_BASIC_AUTH has no password: expected user:password')
  return { basicAuth }
}

const reasons: Readonly<Record<string, string>> = { ENOENT: 'it names no file', EACCES: 'this user may not' }

function tokenFileText(file: string): string {
  try {
    return contentOf(decodeText(readFileSync(file)))
  } catch (error) {
    // The error of the system names the path, and that may be the token itself.
    throw invalid(`FLOTILLA_TOKEN_FILE cannot be read: ${reasons[codeOf(error)] ?? messageOf(error)}`)
  }
}

/** @param text a token, also that of a reverse proxy, or what `token add --json` prints */
function tokenOf(text: string, source: string): string {
  const token = /^\s*\{.*"token":\s*"([^"]+)"/s.exec(text)?.[1] ?? text.trim()
  if (token === '') throw invalid(`${source} is empty: put into it the token that "flotilla token add" prints`)
  // `jq -r .token` prints "null" for the error of a command.
  if (/[^!-~]|^\{|^(null|undefined)$/.test(token))
    throw invalid(`${source} has something else than a token: expected the one line that "flotilla token add" prints`)
  return token
}

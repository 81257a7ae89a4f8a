/**
 * Reads an invitation and keeps it for the first start of a peer: its secret in `service.json`, the rest in `invitation.json`. It is never
 * read from an argument, because every process list shows arguments.
 */

import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { objectOf } from '../../src/api/json/fields.ts'
import { type Invitation, looksLikeInvitation, parseInvitation, parseToken } from '../../src/api/json/invitation-line.ts'
import { multiaddr, nullable, parsed, text, textList } from '../../src/api/json/values.ts'
import { ClusterError, cannotStart, invalid, messageOf, tryParse } from '../../src/errors.ts'
import { syncFolder, writeAtomically } from '../../src/runtime/files.ts'
import { contentOf, decodeText, isEmptyIn, textIn, type Variables } from '../config/environment.ts'
import { readText } from '../config/file.ts'
import { codeOf } from '../files.ts'
import { noteLine } from '../output.ts'

/** The cluster to join, and a token that lets in this peer once. */
export type JoinTarget = Omit<Invitation, 'secret'>

/**
 * @param source `-` for stdin, or a file; default: the variable FLOTILLA_INVITATION
 * @returns `undefined` if there is no invitation
 * @throws ClusterError `invalid`
 */
export async function readInvitation(source: string | undefined, variables: Variables): Promise<Invitation | undefined> {
  if (source === undefined) {
    const given = textIn(variables, 'FLOTILLA_INVITATION')
    // No error, because a template for all peers leaves it empty for the first one.
    if (isEmptyIn(variables, 'FLOTILLA_INVITATION'))
      noteLine('FLOTILLA_INVITATION is set, but empty: this peer gets no invitation to a cluster')
    return given === undefined ? undefined : parseInvitation(given)
  }
  if (looksLikeInvitation(source)) {
    const ways = 'by stdin (--join -), in a file (--join FILE), or in the variable FLOTILLA_INVITATION'
    throw invalid(`every process list shows what stands on the command line: give the invitation ${ways}`)
  }
  try {
    const text = source !== '-' ? await readText(source) : process.stdin.isTTY ? await pasted() : decodeText(await buffer(process.stdin))
    return parseInvitation(contentOf(text))
  } catch (error) {
    if (error instanceof ClusterError) throw error
    throw invalid(`the invitation cannot be read from ${source === '-' ? 'stdin' : source}: ${messageOf(error)}`, error)
  }
}

/** Reads from a terminal until the invitation is complete or a line is empty, so that the user need not know Ctrl-D. */
async function pasted(): Promise<string> {
  const { createInterface } = await import('node:readline')
  process.stderr.write('Paste the invitation, and press Enter; an empty line ends the input:\n')
  using lines = createInterface({ input: process.stdin })
  let text = ''
  for await (const line of lines) {
    if (line.trim() === '' && text !== '') break
    text += line.trim()
    if (tryParse(() => parseInvitation(text))) break
  }
  return text
}

function fileOf(folder: string): string {
  return join(folder, 'invitation.json')
}

export async function saveJoinTarget(folder: string, { clusterId, addresses, token }: JoinTarget): Promise<void> {
  const kept = { cluster_id: clusterId, addresses, ...(token && { token: Buffer.from(token.reveal()).toString('base64url') }) }
  await writeAtomically(fileOf(folder), `${JSON.stringify(kept, null, 2)}\n`)
  await syncFolder(folder)
}

/** The saved invitation; `undefined` if there is none. @throws ClusterError `cannot_start` */
export async function joinTargetOf(folder: string): Promise<JoinTarget | undefined> {
  const file = fileOf(folder)
  try {
    const from = objectOf(JSON.parse(await readText(file)), 'invitation')
    return {
      clusterId: text.read(from.cluster_id, 'cluster_id'),
      addresses: textList(multiaddr).read(from.addresses, 'addresses'),
      token: nullable(parsed(parseToken)).read(from.token, 'token')
    }
  } catch (error) {
    if (codeOf(error) === 'ENOENT') return undefined
    throw cannotStart(`${file} cannot be used: ${messageOf(error)}`, error)
  }
}

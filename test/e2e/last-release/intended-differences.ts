/**
 * Where today's code behaves differently from the last release on purpose. Copy the step and its lines from the failure. A change that is
 * neither an addition nor the correction of a wrong result breaks programs, and needs an upgrade step. Empty the list when a release is frozen.
 */
import type { IntendedDifference } from './differences.ts'

const tooFewPeers =
  'not enough peers to allocate CID. Needed at least: 5. Wanted at most: 5. Available candidates: 3. The cluster has 3 peers.'
const stored =
  'QmXcDN2fVi42eK2Jm6Wiq8LPwFuQ99SeTNqgrrweK9vh7S is stored, and need not be sent again: pin it before the next garbage collection'
const upload = 'POST /api/v0/add?replication-min=5&replication-max=5 with node.json'
/** Go escapes angle brackets in JSON. */
const errorLine = (Message: string): string =>
  `body ${JSON.stringify({ Message, Code: 0, Type: 'error' }).replaceAll('<', '\\u003c').replaceAll('>', '\\u003e')}`

export const intendedDifferences: readonly IntendedDifference[] = [
  ...[
    `proxy uploads: ${upload}`,
    ...['without keep-alive', 'through nginx', 'through a load balancer'].map(way => `proxy routes: ${upload} ${way}`)
  ].map(
    (step): IntendedDifference => ({
      step,
      old: ['header x-chunked-output: 1', errorLine(`${tooFewPeers} ${stored}`)],
      new: [errorLine(tooFewPeers)],
      type: 'correction',
      reason: 'The upload was stored before it was refused, and so removed a manual pin of the same content.'
    })
  ),
  {
    step: 'tokens: flotilla pin rm $one --owner ann',
    old: ['out $one  1 request removed  ann/one'],
    new: ['out $one  1 request removed, still pinned for 1 other  ann/one'],
    type: 'addition',
    reason: 'The line says that the pin stays.'
  },
  {
    step: 'names: POST /api/v0/name/publish?arg=nonsense&key=books',
    old: [errorLine('"nonsense" is not a CID: expected text like bafybei… or Qm…')],
    new: [errorLine('"nonsense" is neither a CID nor a path: expected bafybei…, Qm…, /ipfs/<cid>/… or /ipns/<name>')],
    type: 'correction',
    reason: 'The call also takes a path.'
  }
]

/**
 * Where today's code behaves differently from the last release on purpose. Copy the step and its lines from the failure. A change that is
 * neither an addition nor the correction of a wrong result breaks programs, and needs an upgrade step. Empty the list when a release is frozen.
 */
import type { CorrectedValue, IntendedDifference } from './differences.ts'

const tooFewPeers =
  'not enough peers to allocate CID. Needed at least: 5. Wanted at most: 5. Available candidates: 3. The cluster has 3 peers.'
const stored =
  'QmXcDN2fVi42eK2Jm6Wiq8LPwFuQ99SeTNqgrrweK9vh7S is stored, and need not be sent again: pin it before the next garbage collection'
const upload = 'POST /api/v0/add?replication-min=5&replication-max=5 with node.json'
/** Go escapes angle brackets in JSON. */
const errorLine = (Message: string): string =>
  `body ${JSON.stringify({ Message, Code: 0, Type: 'error' }).replaceAll('<', '\\u003c').replaceAll('>', '\\u003e')}`
const unnamed = [
  'pin {"replication_factor_min":-1,"replication_factor_max":-1,"name":"","mode":"recursive","shard_size":0,"user_allocations":null,"expire_at":"0001-01-01T00:00:00Z","metadata":null,"pin_update":null,"origins":[],"cid":"QmSUsLMLZik7u9xeGaEGNT4EJDWUR5HZm92YfW4bPwTZj6","type":"pin","allocations":[],"max_depth":-1,"reference":null,"timestamp":"<ISO time>","version":"<index>"}',
  'request {"cid":"QmSUsLMLZik7u9xeGaEGNT4EJDWUR5HZm92YfW4bPwTZj6","id":"base","owner":"","name":"","metadata":{},"origins":[],"replication_factor_min":-1,"replication_factor_max":-1,"expire_at":"","created":"<ISO time>","created_by":""}'
]

/** Wrong values that many steps of the release print. Each is replaced there, so today's code must have the right one in every such step. */
export const correctedValues: readonly CorrectedValue[] = [
  { old: '"timestamp":"0001-01-01T00:00:00Z"', new: '"timestamp":"<ISO time>"', reason: 'An imported pin had no date.' },
  { old: '"created":"1970-01-01T00:00:00Z"', new: '"created":"<ISO time>"', reason: 'The request of an imported pin had no date.' }
]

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
    step: 'monitoring: flotilla status',
    old: [
      'out peer-0 answers; peer-0 leads in term 1; 3 of 3 voters reached, 1 may fail',
      'out PEER  ROLE  LAG  FREE  QUEUED  PINNING  PINNED  FAILED  CHECKED',
      'out peer-0  leader  0  40.0 GB  0  0  1  0  <age> ago',
      'out peer-1  voter  0  30.0 GB  0  0  1  0  <age> ago',
      'out peer-2  voter  0  20.0 GB  0  0  1  0  <age> ago',
      'out 1 pin agreed; copies: 3 pinned',
      'out Used on peer-0: 0 % of 40 GB',
      'out Used on peer-1: 0 % of 30 GB',
      'out Used on peer-2: 0 % of 20 GB',
      'out The last scrub ended <age> ago on peer-0, <age> ago on peer-1, <age> ago on peer-2',
      'out ',
      'out Nothing is wrong.'
    ],
    new: [
      'out Nothing is wrong.',
      'out 1 pin, and every one has the copies you asked for.',
      'out MACHINE  STATE  COPIES  USED             FREE',
      'out peer-0   up          1  0 % of 40 GB  40.0 GB',
      'out peer-1   up          1  0 % of 30 GB  30.0 GB',
      'out peer-2   up          1  0 % of 20 GB  20.0 GB'
    ],
    type: 'change',
    reason: 'The status is short, and --long prints the former one.'
  },
  {
    step: 'uploads: flotilla ls site',
    old: ['exit 2'],
    new: ['exit 0', 'out        -  docs/', 'out     27 B  index.html'],
    type: 'addition',
    reason: 'The command is new.'
  },
  {
    step: 'uploads: flotilla get site/index.html -o -',
    old: ['exit 2'],
    new: ['exit 0', 'out <h1>The first version</h1>'],
    type: 'addition',
    reason: 'The command is new.'
  },
  {
    step: 'pins: flotilla pin add nonsense --json',
    old: [
      'out {"error":{"code":"invalid","message":"\\"nonsense\\" is neither a CID nor a path: expected bafybei…, Qm…, /ipfs/<cid>/… or /ipns/<name>"}}'
    ],
    new: ['out {"error":{"code":"invalid","message":"\\"nonsense\\" is not a CID, and no pin has this name"}}'],
    type: 'correction',
    reason: 'The command also takes a name.'
  },
  {
    step: 'uploads: flotilla add a.txt',
    old: unnamed,
    new: unnamed.map(line => line.replace('"name":""', '"name":"a.txt"')),
    type: 'change',
    reason: 'An upload is named after its file.'
  },
  {
    step: 'tokens: flotilla pin rm $one --owner ann',
    old: ['out $one  1 request removed  ann/one'],
    new: ['out $one  1 request removed, still pinned for 1 other  ann/one'],
    type: 'addition',
    reason: 'The line says that the pin stays.'
  },
  {
    step: 'tokens: POST /api/v0/add with a.txt',
    old: [errorLine('the token ann allows 2 pins, and there are 2: remove some first')],
    new: [errorLine('the token ann allows 2 pins, and has 2: remove some first')],
    type: 'correction',
    reason: 'The sentence was wrong for a single pin.'
  },
  {
    step: 'names: POST /api/v0/name/publish?arg=nonsense&key=books',
    old: [errorLine('"nonsense" is not a CID: expected text like bafybei… or Qm…')],
    new: [errorLine('"nonsense" is neither a CID nor a path: expected bafybei…, Qm…, /ipfs/<cid>/… or /ipns/<name>')],
    type: 'correction',
    reason: 'The call also takes a path.'
  }
]

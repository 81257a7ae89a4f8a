/**
 * Where today's code behaves differently from the last release on purpose. Copy the step and its lines from the failure. A change that is
 * neither an addition nor the correction of a wrong result breaks programs, and does not belong here. Empty the list when a release is frozen.
 */
import type { IntendedDifference } from './differences.ts'

const noBlock = '{"Message":"pin: no block arrived for 25 s: no reachable node seems to have the content","Code":0,"Type":"error"}'

interface ShownPin {
  readonly cid: string
  readonly name: string
  readonly min: number
  readonly max: number
  readonly metadata: Readonly<Record<string, string>> | null
  readonly expireAt: string | null
  readonly holders: readonly string[]
  readonly hasTime: boolean
}

const plain: ShownPin = { cid: '$two', name: '', min: -1, max: -1, metadata: null, expireAt: null, holders: [], hasTime: true }
/** The pin that the imports find. */
const arranged: ShownPin = {
  ...{ cid: '$one', name: 'before', min: 1, max: 2, metadata: { a: '1' }, expireAt: '2095-01-01T00:00:00Z' },
  ...{ holders: ['$peer1Id', '$peer0Id'], hasTime: true }
}

export const intendedDifferences: readonly IntendedDifference[] = [
  ...[
    'pin/add?arg=$missing2 without keep-alive',
    'pin/add?arg=$missing3 through nginx',
    'pin/add?arg=$missing4 through a load balancer',
    'pin/update?arg=$one&arg=$missing6 through a load balancer'
  ].map(
    (call): IntendedDifference => ({
      step: `content that no node has: POST /api/v0/${call}`,
      old: ['status 200', 'the connection breaks', `body <heartbeats>${noBlock}`],
      new: ['status 500', `body ${noBlock}`],
      type: 'correction',
      reason: 'A pin that never got a block had status 200, which programs took for a success.'
    })
  ),
  ...imports(),
  ...scripts(),
  ...newSetting()
]

function newSetting(): readonly IntendedDifference[] {
  const settings = [
    ['cluster.replication_factor_min', '1', 'cluster'],
    ['cluster.replication_factor_max', '2', 'cluster'],
    ['cluster.disable_repinning', 'false'],
    ['allocator.balanced.allocate_by', '["tag:group","freespace"]'],
    ['flotilla.spread_older_pins', 'false'],
    ['flotilla.require_token', 'false'],
    ['flotilla.admission', 'secret'],
    ['flotilla.demote_silent_voters', 'true'],
    ['flotilla.pin_wait', 'min'],
    ['flotilla.repin_delay', '10m0s'],
    ['flotilla.unpin_delay', '0s'],
    ['flotilla.scrub_interval', '24h0m0s'],
    ['flotilla.auto_balance', 'false']
  ].map(([key, value, source = 'default']) => ({ key, value, source }))
  const lineOf = (some: typeof settings): string => `out ${JSON.stringify({ settings: some, notes: [] })}`
  const why = { type: 'addition', reason: 'The new setting comes last in the list.' } as const
  return [
    {
      step: 'settings: flotilla config ls',
      old: [],
      new: ['out flotilla.auto_balance           false                      default'],
      ...why
    },
    { step: 'settings: flotilla config ls --json', old: [lineOf(settings.slice(0, -1))], new: [lineOf(settings)], ...why }
  ]
}

function imports(): readonly IntendedDifference[] {
  const stepOf = (words: string): string => `import of ${words}: flotilla state import ${words}`
  const summary = (added: number, replaced: number): string =>
    `out ${added === 0 ? '1 pin' : '2 pins'}: ${added} added, ${replaced} replaced, ${1 - replaced} as they were`
  const oneCopy = { max: 1, holders: ['$peer0Id'] }
  const renamed = { ...arranged, name: 'renamed' }
  const withOptions = { ...arranged, name: 'with options', min: 2, metadata: { from: 'file' } }
  const [secondPin, secondRequest] = linesOf({ ...plain, name: 'second', hasTime: false })
  const [renamedPin, renamedRequest] = linesOf(renamed)
  return [
    ...(
      [
        ['cids.txt --rmin 1 --rmax 1', 1, { ...arranged, ...oneCopy }],
        ['names.json', 0, { ...arranged, name: 'in an array' }],
        ['names.ndjson', 1, renamed],
        ['names.ndjson --rmin 1 --rmax 1', 1, { ...renamed, ...oneCopy }]
      ] as const
    ).map(
      ([words, added, pin]): IntendedDifference => ({
        step: stepOf(words),
        old: [summary(added, 0)],
        new: [summary(added, 1), ...linesOf(pin)],
        type: 'correction',
        reason: 'The name of a line, and the factors of the command, were ignored for an existing pin.'
      })
    ),
    {
      step: stepOf('names.ndjson --replace-all'),
      old: ['exit 2'],
      new: ['exit 0', summary(1, 1), secondPin, renamedPin, secondRequest, renamedRequest],
      type: 'addition',
      reason: 'JSON with CIDs and names is no list, so it takes this option.'
    },
    ...(
      [
        ['options.ndjson --json', withOptions],
        ['options.ndjson --rmin 3 --rmax 3', { ...withOptions, min: 3, max: 3, holders: [...arranged.holders, '$peer2Id'] }],
        ['options.ndjson --replace-all', { ...withOptions, expireAt: '2090-01-01T00:00:00Z' }]
      ] as const
    ).map(
      ([words, pin]): IntendedDifference => ({
        step: stepOf(words),
        old: linesOf({ ...pin, hasTime: false }),
        new: linesOf(pin),
        type: 'correction',
        reason: 'A line without a time erased that of the pin.'
      })
    ),
    {
      step: 'state: POST /state/import',
      old: linesOf({ ...plain, cid: '$one', name: 'by-rest', hasTime: false }),
      new: linesOf({ ...arranged, name: 'by-rest' }),
      type: 'correction',
      reason: 'A line with only a name erased the factors, the metadata, the expiry and the time of the pin.'
    }
  ]
}

function scripts(): readonly IntendedDifference[] {
  const refusal = (message: string): readonly string[] => ['status 400', `body ${JSON.stringify({ code: 400, message })}`]
  const gone = ['gone pin $one', 'gone request $one base']
  return [
    {
      step: 'a closed pipe: flotilla pin add $one $one $two with its output closed',
      old: [],
      new: linesOf(plain),
      type: 'correction',
      reason: 'The command ended with 0 before it had pinned all CIDs.'
    },
    {
      step: 'nohup: flotilla pin add $one $two with its output hung up',
      old: ['exit -1'],
      new: ['exit 0', 'out $one  agreed, assigned to every peer', 'out $two  agreed, assigned to every peer', ...linesOf(plain)],
      type: 'correction',
      reason: 'SIGHUP ended a command that had no terminal, as under nohup.'
    },
    {
      step: 'a lost secret: flotilla token add unread with its output closed',
      old: ['exit 0'],
      new: ['exit 1'],
      type: 'correction',
      reason: 'The command ended with 0, although nobody had got the token.'
    },
    ...(
      [
        ['POST /replication', 'the field "pins" is missing: expected a list'],
        ['POST /sizes', 'the field "cids" is missing: expected a list'],
        ['POST /ipfs/gc/pause?until=2h', 'parameter until is unknown: did you mean for?'],
        ['POST /pins/recover?scrub=some', 'parameter scrub invalid: expected background, full or none']
      ] as const
    ).map(
      ([call, message]): IntendedDifference => ({
        step: `near misses: ${call}`,
        old: ['status 204'],
        new: refusal(message),
        type: call.includes('scrub') ? 'addition' : 'correction',
        reason: call.includes('scrub') ? 'The option is new.' : 'The call succeeded, and ignored what its caller meant.'
      })
    ),
    {
      step: 'near misses: DELETE /pins/$one?dry-run=true',
      old: ['status 200', linesOf(arranged)[0].replace('pin', 'body'), ...gone],
      new: refusal('this route has no parameter dry-run, and would make the change: leave it out to make it'),
      type: 'correction',
      reason: 'A call that asked for a dry run removed the pin.'
    },
    {
      step: 'tables: flotilla state import titled.csv',
      old: ['exit 2'],
      new: ['exit 0', 'out 1 pin: 0 added, 0 replaced, 1 as they were'],
      type: 'addition',
      reason: 'A table below a title is read.'
    },
    {
      step: 'tables: flotilla pin rm -',
      old: ['exit 2'],
      new: ['exit 0', 'out $one  unpinned', ...gone],
      type: 'addition',
      reason: 'A command that needs only CIDs ignores the other columns.'
    },
    {
      step: 'a repeated request: POST /pins (5)',
      old: [
        'status 422',
        'body {"error":{"reason":"UNPROCESSABLE_ENTITY","details":"5 requests of yours want this CID, and more than 256 KiB of them cannot be kept: remove some first"}}'
      ],
      new: [
        'status 202',
        'body {"requestid":"<id>-$one","status":"","created":"<ISO time>","pin":{"cid":"$one","name":"hourly","meta":{"a":"<filler>"}},"delegates":[]}'
      ],
      type: 'correction',
      reason: 'A job that repeated its request failed for good.'
    }
  ]
}

/** The lines by which a transcript shows a changed pin and its only request. */
function linesOf({ cid, name, min, max, metadata, expireAt, holders, hasTime }: ShownPin): readonly [pin: string, request: string] {
  const never = '0001-01-01T00:00:00Z'
  const factors = { replication_factor_min: min, replication_factor_max: max }
  const pin = {
    ...{ ...factors, name, mode: 'recursive', shard_size: 0, user_allocations: null, expire_at: expireAt ?? never, metadata },
    ...{ pin_update: null, origins: [], cid, type: 'pin', allocations: holders, max_depth: -1, reference: null },
    ...{ timestamp: hasTime ? '<ISO time>' : never, version: '<index>' }
  }
  const request = {
    ...{ cid, id: 'base', owner: '', name, metadata: metadata ?? {}, origins: [], ...factors, expire_at: expireAt ?? '' },
    ...{ created: hasTime ? '<ISO time>' : '1970-01-01T00:00:00Z', created_by: '' }
  }
  return [`pin ${JSON.stringify(pin)}`, `request ${JSON.stringify(request)}`]
}

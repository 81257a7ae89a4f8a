/** What `backup ls`, `check` and `prune` share: their argument, and a repository with a progress line that Ctrl-C closes. */
import type { Argv } from 'yargs'
import type { Json } from '../../../src/api/json/fields.ts'
import { invalid } from '../../../src/errors.ts'
import { withoutLogin } from '../../../src/secret.ts'
import type { Snapshot } from '../../backup/repository/catalog.ts'
import type { Repository, RepositoryOptions } from '../../backup/repository/repository.ts'
import { Failed, noteLine, Progress } from '../../output.ts'
import { onStopSignal } from '../../stop-signals.ts'

export function withTarget<Options>(parser: Argv<Options>) {
  return parser.positional('target', {
    type: 'string',
    path: 'folder',
    demandOption: true,
    describe: 'A folder, or s3://bucket/path with the AWS_* variables',
    coerce: plainTarget
  })
}

/** A mistake in a script must not make a backup in a folder such as `--yes`. */
function plainTarget(text: string): string {
  if (text.startsWith('-'))
    throw invalid(`"${withoutLogin(text)}" is no target: expected a folder or s3://bucket/path. Begin such a folder with ./`)
  return text
}

export interface Session extends AsyncDisposable {
  readonly repository: Repository
}

/** The progress line changes at most this often. */
const progressMs = 100
/** A log has no progress line, and gets an ordinary line this often. */
const loggedProgressMs = 300_000

export async function openRepository(
  target: string,
  purpose: RepositoryOptions['purpose'],
  { remove, onEmpty }: Pick<RepositoryOptions, 'remove' | 'onEmpty'> = {}
): Promise<Session> {
  const [{ openTarget }, { Repository }] = await Promise.all([
    import('../../backup/repository/open-target.ts'),
    import('../../backup/repository/repository.ts')
  ])
  await using stack = new AsyncDisposableStack()
  const progress = stack.use(new Progress({ logMs: loggedProgressMs }))
  let shownMs = Number.NEGATIVE_INFINITY
  const onProgress = (text: string) => {
    if (performance.now() < shownMs + progressMs) return
    shownMs = performance.now()
    progress.show(text)
  }
  // The first signal lets the command release its lock; a second one ends the process.
  const stop = new AbortController()
  stack.use(
    onStopSignal(() => {
      noteLine('Stopping. Nothing is damaged by this.')
      stop.abort(new Failed())
    })
  )
  const repository = stack.use(
    await Repository.open(openTarget(target), { purpose, remove, onEmpty, signal: stop.signal, onProgress, onNote: noteLine })
  )
  return Object.assign(stack.move(), { repository })
}

/** What every command says of an unconfirmed snapshot. */
export const unconfirmedWarning = 'was made without a majority, and may lack the latest changes'

export const omissions = { keys: 'the private keys', state: 'the tokens, names, published pinsets and deny rules' } as const

/** Follows the word "complete". */
export function describeWaived({ waived }: Snapshot): string {
  return waived ? `, except for ${omissions[waived]}, as was asked` : ''
}

export function snapshotJson({
  id,
  time,
  cluster,
  prefix,
  pins,
  missingPins,
  neverHadPins,
  erasedPins,
  written,
  state,
  isUnconfirmed = false,
  lacks,
  waived,
  verdict
}: Snapshot): Json {
  return {
    id,
    time: new Date(time).toISOString(),
    state,
    is_unconfirmed: isUnconfirmed,
    ...(lacks && { lacks }),
    ...(waived && { waived }),
    cluster,
    prefix,
    pins,
    missing_pins: missingPins,
    never_had_pins: neverHadPins,
    erased_pins: erasedPins,
    damaged_pins: typeof verdict === 'number' ? verdict : null,
    added_blocks: written.blocks,
    added_bytes: written.bytes
  }
}

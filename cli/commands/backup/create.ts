/** `flotilla backup create`: its options, its summary, and its report to the cluster. */
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { ClusterError } from '../../../src/errors.ts'
import { deadline } from '../../../src/runtime/lifetime.ts'
import type { Created, CreateOptions, Unsaved } from '../../backup/create.ts'
import { readPassphrase } from '../../backup/passphrase.ts'
import { reportBackup } from '../../backup/saved-state.ts'
import { command } from '../../command.ts'
import { connect } from '../../connection.ts'
import { counted, Failed, incompleteExitCode, noteLine, printJson, printLines, shellWord, sizeOf } from '../../output.ts'
import { openRepository, snapshotJson } from './repository.ts'
import { LeftOutPins, toItsEnd, withTransfer } from './transfer.ts'

const reportMs = 10_000

export const createCommand = command({
  command: 'create <target>',
  describe: 'Save the content, the pins, tokens, names, published pinsets and deny rules',
  builder: parser =>
    withTransfer(parser)
      .example('$0 backup create /mnt/backup --passphrase-file pass.txt', 'stores only new blocks; resumes after an interruption')
      .example('$0 backup create s3://bucket/ann --prefix ann/', 'the pins of one customer')
      .epilogue(
        'Content is not encrypted. The exit code is 3 if the snapshot was made, but lacks the content of some pins, which are named.'
      ),
  async handler({ target, json, limitRate, prefix = '', ...options }) {
    const passphrase = await readPassphrase(options, { isNew: true })
    await using client = connect(options)
    const caller = await client.caller()
    if (caller.prefix !== '') {
      const way = `"flotilla state export" saves its pins, and the operator can save its content with --prefix ${shellWord(caller.prefix)}`
      throw new ClusterError({ code: 'unauthorized', isKnown: true }, `a token with a prefix cannot read blocks: ${way}`)
    }
    const startedAt = Date.now()
    const report = async (created?: Created) => {
      const { isComplete = false, pins = 0, missingPins = 0 } = created?.snapshot ?? {}
      const scope = prefix === '' && (created?.state.isWhole ?? caller.may === 'administer') ? 'whole' : 'limited'
      const note = await reportBackup(client, { startedAt, scope, isComplete, pins, missingPins, target }, { signal: deadline(reportMs) })
      if (note !== undefined) noteLine(note)
    }
    const { created, unsaved } = await create(client, target, { prefix, passphrase, limitRate }).catch(async error => {
      await report()
      throw error
    })
    const { snapshot, state, repaired } = created
    for (const note of state.notes) noteLine(note)
    await report(created)
    if (!json) printLines([...summaryOf(created)])
    else
      printJson({
        ...snapshotJson(snapshot),
        has_state: state.isWhole,
        notes: state.notes,
        unsaved: unsaved.listed,
        repaired: repaired.map(({ snapshot, damagedPins }) => ({ id: snapshot.id, damaged_pins: damagedPins }))
      })
    if (!snapshot.isComplete) throw new Failed(undefined, { exitCode: incompleteExitCode })
  }
})

async function create(
  client: FlotillaClient,
  target: string,
  { limitRate, ...options }: Pick<CreateOptions, 'prefix' | 'passphrase'> & { readonly limitRate: number | undefined }
) {
  const [{ createSnapshot }, { Meter }] = await Promise.all([import('../../backup/create.ts'), import('../../backup/meter.ts')])
  await using session = await openRepository(target, 'create')
  const { repository, progress } = session
  const { clock, signal } = repository.options
  const meter = new Meter(clock, { bytesPerSecond: limitRate })
  const unsaved = new LeftOutPins<Unsaved['kind']>(progress, 'not saved')
  return {
    created: await toItsEnd(signal, () => createSnapshot(client, repository, { ...options, meter, onUnsaved: unsaved.add })),
    unsaved
  }
}

function* summaryOf({ snapshot, state, repaired }: Created): Iterable<string> {
  const { id, prefix, pins, missingPins, written } = snapshot
  const saved = [`${counted(pins, 'pin')}${prefix === '' ? '' : ` under ${prefix}`}`, state.summary].filter(text => text !== '')
  yield `Saved ${saved.join(', ')}.`
  yield `Stored ${counted(written.blocks, 'new block')}, ${sizeOf(written.bytes)}.`
  for (const { snapshot, damagedPins } of repaired)
    yield `The snapshot ${snapshot.id} ${damagedPins === 0 ? 'is repaired' : `still has ${counted(damagedPins, 'damaged pin')}`}.`
  if (missingPins === 0) yield `The snapshot ${id} is complete.`
  else yield `The snapshot ${id} is INCOMPLETE: it lacks content of ${counted(missingPins, 'pin')}.`
}

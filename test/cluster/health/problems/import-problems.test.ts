import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HealthView } from '../../../../cluster/health/feature-health.ts'
import { differingImports, importNotes } from '../../../../cluster/health/problems/import-problems.ts'
import { importValuesIn } from '../../../../src/kubo/import-settings.ts'

/** `null` is a member that does not report its settings. */
type TestMember = { readonly version?: string; readonly Import?: object; readonly Internal?: object } | null

function viewOf(...members: readonly TestMember[]): HealthView {
  const answering = members.map((_, number) => ({ id: `${number}`, name: `peer-${number}` }))
  const reportOf = (id: string) => {
    const config = members[Number(id)]
    const version = config?.version ?? '0.43.1'
    return { kuboSetup: { version, ...(config && { imports: importValuesIn(config, version) }) } }
  }
  return { answering, reportOf } as unknown as HealthView // these checks read nothing else
}

const sentencesOf = (...members: readonly TestMember[]) => differingImports(viewOf(...members)).map(({ sentences }) => sentences)

test('settings that are spelled differently, but have the same effect, are no problem', () => {
  const spelledOut = { CidVersion: 0, HashFunction: 'SHA2-256', UnixFSHAMTDirectorySizeThreshold: 262_144, UnixFSChunker: null }
  assert.deepEqual(sentencesOf({}, { Import: spelledOut }, { Import: { BatchMaxSize: 1, FastProvideRoot: false } }), [])
  const implied = [{ HashFunction: 'blake3' }, { HashFunction: 'blake3', CidVersion: 1, UnixFSRawLeaves: true }]
  assert.deepEqual(sentencesOf(...implied.map(Import => ({ Import }))), [])
  const former = { Internal: { UnixFSShardingSizeThreshold: '1 MB' } }
  assert.deepEqual(sentencesOf(former, { Import: { UnixFSHAMTDirectorySizeThreshold: '1000kB' } }), [])
})

test('a member that does not report its settings is not taken to have the defaults', () => {
  assert.deepEqual(sentencesOf(null, { Import: { CidVersion: 1 } }), [])
})

test('each group that differs from the largest is named with its settings', () => {
  const [v1, trickle] = [{ Import: { CidVersion: 1 } }, { Import: { CidVersion: 1, UnixFSDAGLayout: 'trickle' } }]
  const [plain, other] = differingImports(viewOf({}, v1, v1, trickle))
  assert.equal(
    plain?.text,
    'peer-0: an upload gets another CID there than at peer-1, peer-2, because in Kubo Import.CidVersion is 0 instead of 1, Import.UnixFSRawLeaves is false instead of true.'
  )
  assert.equal(plain?.help[0]?.text, 'Run "ipfs config --json Import.CidVersion 1" there, and restart Kubo.')
  assert.match(other?.sentences ?? '', /^peer-3: .*trickle instead of balanced. Run "ipfs config --json Import.UnixFSDAGLayout null"/)
})

test('a Kubo that is too old for a setting ignores it, and is to be upgraded', () => {
  const Import = { UnixFSDAGLayout: 'trickle' }
  assert.match(sentencesOf({ Import }, { Import }, { Import, version: '0.39.0' }).join(), /^peer-2: .*First upgrade the Kubo of peer-2/)
})

test('raw leaves that only some Kubos set to their default get advice', () => {
  const members = [{}, { Import: { UnixFSRawLeaves: false } }]
  assert.deepEqual(sentencesOf(...members), [])
  assert.match(importNotes(viewOf(...members)).join(), /of peer-1: an upload with --cid-version .*Import.UnixFSRawLeaves null"/)
  assert.deepEqual(importNotes(viewOf({}, {})), [])
})

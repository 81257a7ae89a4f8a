import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { SilentMembers } from '../../../cluster/consensus/consensus.ts'
import { Votes } from '../../../cluster/peers/votes.ts'
import { openLog } from '../../../src/runtime/log.ts'
import type { PeerId } from '../../../src/types.ts'

test('maintenance and a short absence cost no vote, and neither a former self nor a peer that never ran gets one', async () => {
  const ids = ['successor', 'former', 'dead', 'rebooting', 'announced', 'never ran'] as PeerId[]
  const members = ids.map(id => ({ id, name: id === 'former' ? 'successor' : id, addresses: ['/dns4/host/tcp/9096'] }))
  const asked: SilentMembers[] = []
  const votes = new Votes({
    consensus: { status: () => ({ role: 'leader', members }) as never, adjustVotes: async silent => void asked.push(silent) },
    candidates: () => ids.map(id => ({ id, isAlive: id === 'successor', isLost: false })),
    awayMs: id => (id === 'rebooting' ? 59_000 : 60_000),
    dutyOf: id => (id === 'announced' ? 'maintenance' : 'full'),
    hasReported: id => id !== 'never ran',
    isEnabled: () => true,
    emit() {},
    log: openLog({ level: 'silent', name: 'peer' })
  })

  await votes.worker.work(new AbortController().signal)

  assert.deepEqual(asked, [{ demotable: ['former', 'dead', 'never ran'], promotable: ['dead', 'announced'] }])
})

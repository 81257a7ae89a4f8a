import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  type AgreedPublication,
  type PublicationChange,
  publicationTable
} from '../../../../cluster/features/followers/publication-table.ts'
import { decodeOperation, encodeOperation, tableOperation } from '../../../../cluster/state/operations.ts'
import { testCid } from '../../../support/cids.ts'
import { MemoryTables } from '../../../support/tables.ts'

const publication: AgreedPublication = {
  ...{ name: 'books', seed: new Uint8Array(32).fill(7), prefix: 'books/', metadata: { owner: 'ann' }, hasNames: true },
  ...{ addresses: ['https://a.example'], createdAt: 5, createdBy: 'ann', list: null }
}
const list = (sequence: number) => ({
  ...{ root: testCid(sequence), record: new Uint8Array([1]), sequence, signedAt: 6, pins: 2, bytes: 3, waiting: 1 }
})

test('a new list counts only if it is based on the present one, and a name belongs to one key', () => {
  const agreed = new MemoryTables()
  const publications = () => agreed.table(publicationTable)
  const apply = (change: PublicationChange) => {
    // As every peer does: from bytes.
    const read = decodeOperation(encodeOperation(tableOperation(publicationTable, change)), [publicationTable])
    assert.deepEqual(read, tableOperation(publicationTable, change))
    return agreed.apply(publicationTable, change)
  }
  assert.ok(apply({ verb: 'add', publication }))
  assert.ok(apply({ verb: 'list', name: 'books', basedOn: 0, list: list(10) }))
  assert.ok(!apply({ verb: 'list', name: 'books', basedOn: 0, list: list(11) }), 'a former leader')
  assert.ok(apply({ verb: 'list', name: 'books', basedOn: 10, list: list(11) }))
  assert.ok(apply({ verb: 'add', publication: { ...publication, prefix: '' } }))
  assert.deepEqual(
    [publications().get('books')?.prefix, publications().get('books')?.list?.sequence],
    ['', 11],
    'other options, the same list'
  )
  assert.ok(!apply({ verb: 'add', publication: { ...publication, seed: new Uint8Array(32) } }))
  assert.ok(apply({ verb: 'remove', name: 'books' }))
  assert.ok(!apply({ verb: 'list', name: 'books', basedOn: 11, list: list(12) }))
  assert.equal(publications().size, 0)
})

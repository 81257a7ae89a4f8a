import assert from 'node:assert/strict'
import { test } from 'node:test'
import { countedMax, localContentNotes } from '../../../../cluster/features/local-content/local-content-notes.ts'

const member = { name: 'a', isAnswering: true, mfs: 0, pins: 0, keys: 0, kubo: '127.0.0.1:5001' }
const removed = { count: 2, example: 'bafy' }

test('members without data of their own get no note', () => {
  assert.deepEqual(localContentNotes([member, { ...member, isAnswering: false }]), [])
})

test('pins that keep removed content are counted apart, and no import is advised for them', () => {
  const [note, ...others] = localContentNotes([{ ...member, pins: 2, removed }])
  assert.match(note ?? '', /removed from the cluster is still kept by 2 manual pins on a\..*"ipfs pin rm bafy" on a\./)
  assert.deepEqual(others, [])
  assert.match(
    localContentNotes([{ ...member, pins: countedMax, removed }]).join(),
    /by at least 2 manual pins.* At least 98 manual pins on a: /
  )
})

test('a silent member is named without commands to run there, and without its removed content', () => {
  const silent = { ...member, name: 'b', isAnswering: false, mfs: 1, pins: 3, removed, keys: 2 }
  const [ofSilent, ofAnswering] = localContentNotes([{ ...member, keys: 1 }, silent])
  assert.match(ofSilent ?? '', /do not answer.*: files in MFS on b; 1 manual pin on b; 2 IPNS keys on b\. Keep their disks\./)
  assert.match(ofAnswering ?? '', /there\. 1 IPNS key on a: /)
})

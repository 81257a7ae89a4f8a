import assert from 'node:assert/strict'
import { test } from 'node:test'
import { decodeOperation, encodeOperation } from '../../../../cluster/state/operations.ts'
import { changedMachines, fieldsOfMachine, type MachineChange, machineOfFields } from '../../../../cluster/state/tables/machines.ts'
import { newcomer, peerId } from '../../../support/newcomer.ts'

const peer = peerId(1)
const changes: readonly MachineChange[] = [
  { peer, machine: { duty: 'cordoned', until: null } },
  { peer, machine: { duty: 'maintenance', until: 1_778_494_661_000 } },
  { peer, machine: null }
]

test('the duty of a machine survives a round trip through the log', () => {
  for (const change of changes) assert.deepEqual(decodeOperation(encodeOperation({ type: 'machine', change })), { type: 'machine', change })
})

test('invalid fields are refused by every peer alike', () => {
  for (const fields of [
    [],
    [peer],
    [peer, 3, null],
    [peer, null, 5],
    ['', 0, null],
    [peer, 0, -1],
    [peer, 0, 1.5],
    [...fieldsOfMachine(changes[0]!), 0]
  ])
    assert.equal(machineOfFields(fields), undefined, JSON.stringify(fields))
})

test('the last duty wins, and clearing it leaves no row', () => {
  let machines = changedMachines(new Map(), changes[0]!).machines
  machines = changedMachines(machines, { peer: newcomer(2).id, machine: { duty: 'drained', until: null } }).machines
  machines = changedMachines(machines, changes[1]!).machines
  assert.deepEqual(machines.get(peer), { duty: 'maintenance', until: 1_778_494_661_000 })
  assert.deepEqual([...changedMachines(machines, changes[2]!).machines.keys()], [newcomer(2).id])
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formerSelvesOf } from '../../../cluster/peers/former-selves.ts'
import { parseMultiaddr } from '../../../src/text/codec.ts'
import { peerId } from '../../support/newcomer.ts'

function member(number: number, name: string, hosts: readonly string[]) {
  const id = peerId(number)
  return { id, name, addresses: hosts.map(host => parseMultiaddr(`/${host}/tcp/9096/p2p/${id}`)) }
}

const [loopback, docker] = ['ip4/127.0.0.1', 'ip4/172.17.0.1']
const cases = [
  ['a pod', ['dns4/flotilla-0.peers'], ['dns4/flotilla-0.peers'], true],
  ['another pod', ['dns4/flotilla-0.peers'], ['dns4/flotilla-0.others'], false],
  ['a machine that has no Docker any more', ['ip4/10.0.0.1', docker, loopback], ['ip4/10.0.0.1', loopback], true],
  ['a machine with a new IPv6 address', ['ip4/10.0.0.1', 'ip6/2001:db8::1'], ['ip4/10.0.0.1', 'ip6/2001:db8::2'], true],
  ['another Docker host', ['ip4/10.0.0.1', docker, loopback], ['ip4/10.0.0.2', docker, loopback], false],
  ['another IPv6 host', ['ip6/2001:db8::1', loopback], ['ip6/2001:db8::2', loopback], false],
  ['a machine without a network', ['ip4/10.0.0.1', loopback], [loopback], false],
  ['a peer on the same machine', [loopback], [loopback], true],
  ['a founder without an address', [], [loopback], false]
] as const

for (const [what, former, own, isSame] of cases)
  test(`${what} is ${isSame ? '' : 'not '}taken for the former member of the same name`, () => {
    const self = member(1, 'node', own)
    const found = formerSelvesOf(self, [self, member(2, 'node', former), member(3, 'other', own)])
    assert.deepEqual(
      found.map(({ id }) => id),
      isSame ? [peerId(2)] : []
    )
  })

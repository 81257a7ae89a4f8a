/** What each kind of problem is, in a few words: for alerts that cannot show its sentence. A new kind does not compile without them. */
import type { ProblemCode, Urgency } from './types.ts'

/** The name of the alert for a problem, such as `FlotillaKuboFull`. */
export function alertNameOf(code: string): string {
  return `Flotilla${code.replace(/(?:^|-)(\w)/g, (_, letter: string) => letter.toUpperCase())}`
}

/** The label `severity` of an alert. */
export const severities: Readonly<Record<Urgency, string>> = { act: 'critical', mending: 'warning', later: 'info' }

/** Without a full stop, because the names of the peers may follow in brackets. */
export const problemTitles: Readonly<Record<ProblemCode, string>> = {
  removed: 'A peer runs that was removed from the cluster',
  'not-ready': 'A peer cannot serve yet',
  'no-leader': 'There is no leader, so pins cannot be changed',
  'state-differs': 'A peer has another state than the others',
  'log-entry-skipped': 'A damaged change was skipped',
  'etcd-full': 'etcd is full, so pins can only be removed',
  'etcd-member-unusable': 'A member of etcd cannot be used',
  'etcd-unsupported': 'etcd has a version that is not supported',
  'peer-unreachable': 'A peer does not answer',
  'peers-not-connected': 'Peers do not reach each other',
  'peers-relayed': 'Peers reach each other only through a third one',
  'kubo-unreachable': 'A Kubo does not answer',
  'kubo-full': 'A Kubo is full',
  'kubo-nearly-full': 'A Kubo will be full soon',
  'kubo-shared': 'Peers have the same Kubo, so their copies count as one',
  'kubo-outdated': 'A Kubo is older than flotilla needs for all its features',
  'kubo-serves-no-blocks': 'A Kubo is configured to send no blocks to others',
  'kubos-not-connected': 'Kubos have no connection to each other',
  'kubos-relayed': 'Kubos are connected only through their peers',
  'disk-nearly-full': 'The disk of a peer will be full soon',
  'pins-failed': 'Pins have failed, and are tried again',
  'pins-lost': 'A Kubo has lost pins, and is getting them again',
  'pins-unreadable': 'A Kubo cannot read some of its pins',
  'pins-lost-everywhere': 'No peer has all blocks of some pins',
  'pins-cannot-move': 'Pins cannot move away from drained or lost peers',
  'pins-not-imported': 'The pins of ipfs-cluster are not taken over yet',
  'pin-checks-refused': 'A Kubo does not let its pins be checked',
  'too-few-peers-for-pins': 'Pins have fewer holders than their minimum',
  'ipfs-proxy-broken': 'Calls through an IPFS proxy fail',
  'gateway-broken': 'A gateway shows nothing',
  'unexpected-error': 'A peer had an unexpected error, and went on',
  'no-secret': 'The network has no secret, so anybody can join',
  'two-secrets': 'Two secrets of the network are valid',
  'other-cluster': 'Another cluster has the same secret',
  'tokens-unknown': 'A peer has a version that does not know the tokens of the cluster',
  'notices-undelivered': 'Messages about problems do not arrive'
}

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
  removed: 'A peer that was removed from the cluster is still running',
  'not-ready': 'A peer is not ready',
  'no-leader': 'There is no leader, so pins cannot be changed',
  'state-differs': 'The state of a peer has diverged from the others',
  'log-entry-skipped': 'A damaged change was skipped',
  'etcd-full': 'etcd is full, so pins can only be removed',
  'etcd-member-unusable': 'An etcd member is unusable',
  'etcd-unsupported': 'The version of etcd is not supported',
  'peer-unreachable': 'A peer does not answer',
  'peers-not-connected': 'Peers cannot reach each other',
  'peer-lagging': 'A peer stays behind the agreed changes',
  'peers-relayed': 'Peers are connected only through a relay',
  'kubo-unreachable': 'A Kubo does not answer',
  'kubo-blocked': 'A garbage collection keeps a Kubo from pinning',
  'kubo-cannot-pin': 'A Kubo fails to store pins',
  'kubo-full': 'A Kubo is full',
  'kubo-nearly-full': 'A Kubo is nearly full',
  'kubo-shared': 'Peers share a Kubo, so their copies count as one',
  'kubo-outdated': 'A Kubo is too old for some features',
  'kubo-serves-no-blocks': 'A Kubo is configured not to serve blocks',
  'kubo-cannot-announce': 'A Kubo has lost its connection to the DHT',
  'kubo-announces-late': 'A Kubo is behind with announcing its content',
  'kubo-not-dialable': 'A Kubo cannot be dialled from the internet',
  'kubos-not-connected': 'Kubos are not connected to each other',
  'kubos-relayed': 'Kubos are connected only through their peers',
  'disk-nearly-full': 'The disk of a peer is nearly full',
  'mass-removal': 'Many pins were removed in a short time',
  'denied-content-kept': 'A manual pin or MFS keeps denied content in a Kubo',
  'takedown-pending': 'Denied content is not removed from a Kubo yet',
  'name-expiring': 'An IPNS record is about to expire',
  'name-taken-over': 'Somebody else publishes with the key of a name',
  'name-unresolved': 'A name does not resolve by IPNS',
  'name-without-content': 'The current version of a name is not pinned',
  'name-behind-source': 'A tracked name cannot follow its source',
  'pins-failed': 'Pins have failed, and will be retried',
  'pins-lost': 'A Kubo has lost pins, and is fetching them again',
  'pins-unreadable': 'A Kubo cannot read some of its pins',
  'pins-lost-everywhere': 'Some pins have no complete copy on any peer',
  'pins-cannot-move': 'Pins cannot move away from drained or lost peers',
  'pins-not-imported': 'The pins of ipfs-cluster have not been imported yet',
  'pin-checks-refused': 'The pins in a Kubo cannot be verified',
  'too-few-peers-for-pins': 'Pins have fewer holders than their minimum',
  'ipfs-proxy-broken': 'Calls through an IPFS proxy fail',
  'gateway-broken': 'A gateway is down',
  'block-index-stuck': 'A peer cannot index the blocks of its pins',
  'backups-stopped': 'Backups have stopped',
  'backup-incomplete': 'The last backup is incomplete',
  'unexpected-error': 'A peer had an unexpected error, and kept running',
  'no-secret': 'The network has no secret, so anyone can join',
  'two-secrets': 'Two secrets of the network are valid',
  'other-cluster': 'Another cluster has the same secret',
  'tokens-unknown': 'The version of a peer does not support tokens',
  'notices-undelivered': 'Notifications cannot be delivered'
}

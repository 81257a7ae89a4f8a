/** The kinds of problems that `flotilla health` shows. Metrics, alert rules and the reference follow from this list. */

/**
 * The title of each code, for alerts that cannot show the problem's own sentence. Problems are listed in this order, so the worst comes
 * first. A title has no full stop, because the names of the peers may follow in brackets.
 */
export const problemTitles = {
  removed: 'A peer that was removed from the cluster is still running',
  'state-differs': 'The state of a peer has diverged from the others',
  'pins-lost-everywhere': 'Some pins have no complete copy on any peer',
  'mass-removal': 'Many pins were removed in a short time',
  'not-ready': 'A peer is not ready',
  'peer-outdated': 'A peer is refused, because its release is too old',
  'no-leader': 'There is no leader, so pins cannot be changed',
  'changes-stalled': 'Changes are not stored, so pins cannot be changed',
  'disk-hung': 'The disk of a peer hangs',
  'log-entry-skipped': 'A damaged change was skipped',
  'etcd-full': 'etcd is full, so pins can only be removed',
  'etcd-member-unusable': 'An etcd member is unusable',
  'etcd-unsupported': 'The version of etcd is not supported',
  'holders-unreachable': 'Some pins cannot be read, because no Kubo with a copy answers',
  'peer-unreachable': 'A peer does not answer',
  'kubo-unreachable': 'A Kubo does not answer',
  'kubo-lacks-swarm-key': 'A Kubo lacks the swarm.key that another has',
  'kubo-cannot-pin': 'A Kubo fails to store pins',
  'kubo-blocked': 'A garbage collection or a search of its pins keeps a Kubo from pinning',
  'pins-unreadable': 'A Kubo cannot read some of its pins',
  'denied-content-kept': 'A manual pin or MFS keeps denied content in a Kubo',
  'takedown-pending': 'Denied content is not removed from a Kubo yet',
  'pins-failed': 'Pins have failed, and will be retried',
  'auto-gc-blocked': 'A Kubo is running out of space, and cannot collect garbage by itself',
  'kubo-full': 'A Kubo is full',
  'peer-lagging': 'A peer stays behind the agreed changes',
  'disk-slow': 'The disk of a peer is slow',
  'peers-not-connected': 'Peers cannot reach each other',
  'peers-relayed': 'Peers are connected only through a relay',
  'kubos-relayed': 'Kubos are connected only through their peers',
  'clock-wrong': 'The clock of a peer is wrong',
  'certificate-expiring': 'A certificate is about to expire, or has expired',
  'token-expiring': 'A token that is in use is about to expire, or has expired',
  'name-expiring': 'An IPNS record is about to expire',
  'name-taken-over': 'Somebody else publishes with the key of a name',
  'name-unresolved': 'A name does not resolve by IPNS',
  'name-without-content': 'The current version of a name is not pinned',
  'name-behind-source': 'A tracked name cannot follow its source',
  'pins-lost': 'A Kubo has lost pins, and is fetching them again',
  'pin-checks-refused': 'The pins in a Kubo cannot be verified',
  'kubo-outdated': 'A Kubo is too old to be supported',
  'kubo-serves-no-blocks': 'A Kubo is configured not to serve blocks',
  'kubo-needs-restart': 'A Kubo must be restarted with the settings that keep content safe',
  'ipfs-proxy-broken': 'Calls through an IPFS proxy fail',
  'gateway-broken': 'A gateway is down',
  'block-index-stuck': 'A peer cannot index the blocks of its pins',
  'backups-stopped': 'Backups have stopped',
  'backup-failed': 'A backup, or its check or prune, has failed',
  'backup-damaged': 'A backup is damaged',
  'backup-incomplete': 'The last backup is incomplete',
  'notices-undelivered': 'Notifications cannot be delivered',
  'unexpected-error': 'A peer had an unexpected error, and kept running',
  'disk-nearly-full': 'The disk of a peer is nearly full',
  'kubo-nearly-full': 'A Kubo is nearly full',
  'kubo-import-differs': 'Kubos give the same upload different CIDs',
  'pins-not-imported': 'The pins of ipfs-cluster have not been imported yet',
  'no-secret': 'The network has no secret, so anyone can join',
  'two-secrets': 'Two secrets of the network are valid',
  'other-cluster': 'Another cluster has the same secret',
  'config-ignored': 'The version of a peer ignores settings of the cluster',
  'kubo-shared': 'Peers share a Kubo, so their copies count as one',
  'too-few-members': 'New pins fail, because their minimum exceeds the number of members',
  'too-few-peers-for-pins': 'Pins have fewer holders than their minimum',
  'pins-cannot-move': 'Pins cannot move away from drained or lost peers',
  'pins-not-spread': 'Pins cannot get a copy in a place that was asked for',
  'kubos-not-connected': 'Kubos are not connected to each other',
  'kubo-cannot-announce': 'A Kubo has lost its connection to the DHT',
  'kubo-announces-late': 'A Kubo is behind with announcing its content',
  'kubo-not-dialable': 'A Kubo cannot be dialled from the internet'
}

/** A code never changes, so that alerts and programs recognise the problem whatever its sentence says. */
export type ProblemCode = keyof typeof problemTitles

export const problemCodes = Object.keys(problemTitles) as readonly ProblemCode[] // the literal has no other keys

/** The name of the alert for a problem, such as `FlotillaKuboFull`. */
export function alertNameOf(code: string): string {
  return `Flotilla${code.replace(/(?:^|-)(\w)/g, (_, letter: string) => letter.toUpperCase())}`
}

/** The label `severity` of an alert, by the urgency of its problem. */
export const severities = { act: 'critical', mending: 'warning', later: 'info' } as const

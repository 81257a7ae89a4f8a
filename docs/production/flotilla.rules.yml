# Alerts for Prometheus: one for each problem that "flotilla health" knows. Load this file by rule_files in prometheus.yml.
# Problems have a severity: critical if a person has to act, warning if the cluster repairs it, info if it can wait.
groups:
  - name: flotilla
    rules:
      - alert: FlotillaRemoved
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="removed"}) > 120
        annotations:
          summary: 'A peer that was removed from the cluster is still running{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaStateDiffers
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="state-differs"}) > 120
        annotations:
          summary: 'The state of a peer has diverged from the others{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsLostEverywhere
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pins-lost-everywhere"}) > 120
        annotations:
          summary: 'Some pins have no complete copy on any peer{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaMassRemoval
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="mass-removal"}) >= 0
        annotations:
          summary: 'Many pins were removed in a short time{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNotReady
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="not-ready"}) > 120
        annotations:
          summary: 'A peer is not ready{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPeerOutdated
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="peer-outdated"}) > 120
        annotations:
          summary: 'A peer is refused, because its release is too old{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNoLeader
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="no-leader"}) > 120
        annotations:
          summary: 'There is no leader, so pins cannot be changed{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaChangesStalled
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="changes-stalled"}) > 120
        annotations:
          summary: 'Changes are not stored, so pins cannot be changed{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaDiskHung
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="disk-hung"}) > 120
        annotations:
          summary: 'The disk of a peer hangs{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaLogEntrySkipped
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="log-entry-skipped"}) > 120
        annotations:
          summary: 'A damaged change was skipped{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaEtcdFull
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="etcd-full"}) > 120
        annotations:
          summary: 'etcd is full, so pins can only be removed{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaEtcdMemberUnusable
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="etcd-member-unusable"}) > 120
        annotations:
          summary: 'An etcd member is unusable{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaEtcdUnsupported
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="etcd-unsupported"}) > 120
        annotations:
          summary: 'The version of etcd is not supported{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaHoldersUnreachable
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="holders-unreachable"}) > 120
        annotations:
          summary: 'Some pins cannot be read, because no Kubo with a copy answers{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPeerUnreachable
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="peer-unreachable"}) > 120
        annotations:
          summary: 'A peer does not answer{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboUnreachable
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-unreachable"}) > 120
        annotations:
          summary: 'A Kubo does not answer{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboLacksSwarmKey
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-lacks-swarm-key"}) > 120
        annotations:
          summary: 'A Kubo lacks the swarm.key that another has{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboCannotPin
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-cannot-pin"}) > 120
        annotations:
          summary: 'A Kubo fails to store pins{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboBlocked
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-blocked"}) > 120
        annotations:
          summary: 'A garbage collection or a search of its pins keeps a Kubo from pinning{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsUnreadable
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pins-unreadable"}) > 120
        annotations:
          summary: 'A Kubo cannot read some of its pins{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaDeniedContentKept
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="denied-content-kept"}) > 120
        annotations:
          summary: 'A manual pin or MFS keeps denied content in a Kubo{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaTakedownPending
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="takedown-pending"}) > 120
        annotations:
          summary: 'Denied content is not removed from a Kubo yet{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsFailed
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pins-failed"}) > 120
        annotations:
          summary: 'Pins have failed, and will be retried{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaAutoGcBlocked
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="auto-gc-blocked"}) > 120
        annotations:
          summary: 'A Kubo is running out of space, and cannot collect garbage by itself{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboFull
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-full"}) > 120
        annotations:
          summary: 'A Kubo is full{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPeerLagging
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="peer-lagging"}) > 120
        annotations:
          summary: 'A peer stays behind the agreed changes{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaDiskSlow
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="disk-slow"}) > 120
        annotations:
          summary: 'The disk of a peer is slow{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPeersNotConnected
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="peers-not-connected"}) > 120
        annotations:
          summary: 'Peers cannot reach each other{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPeersRelayed
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="peers-relayed"}) > 120
        annotations:
          summary: 'Peers are connected only through a relay{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKubosRelayed
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubos-relayed"}) > 120
        annotations:
          summary: 'Kubos are connected only through their peers{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaClockWrong
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="clock-wrong"}) > 120
        annotations:
          summary: 'The clock of a peer is wrong{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaCertificateExpiring
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="certificate-expiring"}) > 120
        annotations:
          summary: 'A certificate is about to expire, or has expired{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaTokenExpiring
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="token-expiring"}) > 120
        annotations:
          summary: 'A token that is in use is about to expire, or has expired{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNameExpiring
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="name-expiring"}) > 120
        annotations:
          summary: 'An IPNS record is about to expire{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNameTakenOver
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="name-taken-over"}) > 120
        annotations:
          summary: 'Somebody else publishes with the key of a name{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNameUnresolved
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="name-unresolved"}) > 120
        annotations:
          summary: 'A name does not resolve by IPNS{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNameWithoutContent
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="name-without-content"}) > 120
        annotations:
          summary: 'The current version of a name is not pinned{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNameBehindSource
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="name-behind-source"}) > 120
        annotations:
          summary: 'A tracked name cannot follow its source{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsLost
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pins-lost"}) > 120
        annotations:
          summary: 'A Kubo has lost pins, and is fetching them again{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinChecksRefused
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pin-checks-refused"}) > 120
        annotations:
          summary: 'The pins in a Kubo cannot be verified{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboOutdated
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-outdated"}) > 120
        annotations:
          summary: 'A Kubo is too old to be supported{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboServesNoBlocks
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-serves-no-blocks"}) > 120
        annotations:
          summary: 'A Kubo is configured not to serve blocks{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboNeedsRestart
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-needs-restart"}) > 120
        annotations:
          summary: 'A Kubo must be restarted with the settings that keep content safe{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaIpfsProxyBroken
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="ipfs-proxy-broken"}) > 120
        annotations:
          summary: 'Calls through an IPFS proxy fail{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaGatewayBroken
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="gateway-broken"}) > 120
        annotations:
          summary: 'A gateway is down{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaBlockIndexStuck
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="block-index-stuck"}) > 120
        annotations:
          summary: 'A peer cannot index the blocks of its pins{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaBackupsStopped
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="backups-stopped"}) > 120
        annotations:
          summary: 'Backups have stopped{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaBackupFailed
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="backup-failed"}) > 120
        annotations:
          summary: 'A backup, or its check or prune, has failed{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaBackupDamaged
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="backup-damaged"}) > 120
        annotations:
          summary: 'A backup is damaged{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaBackupIncomplete
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="backup-incomplete"}) > 120
        annotations:
          summary: 'The last backup is incomplete{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNoticesUndelivered
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="notices-undelivered"}) > 120
        annotations:
          summary: 'Notifications cannot be delivered{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaUnexpectedError
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="unexpected-error"}) > 120
        annotations:
          summary: 'A peer had an unexpected error, and kept running{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaDiskNearlyFull
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="disk-nearly-full"}) > 120
        annotations:
          summary: 'The disk of a peer is nearly full{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboNearlyFull
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-nearly-full"}) > 120
        annotations:
          summary: 'A Kubo is nearly full{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboImportDiffers
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-import-differs"}) > 120
        annotations:
          summary: 'Kubos give the same upload different CIDs{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsNotImported
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pins-not-imported"}) > 120
        annotations:
          summary: 'The pins of ipfs-cluster have not been imported yet{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaNoSecret
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="no-secret"}) > 120
        annotations:
          summary: 'The network has no secret, so anyone can join{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaTwoSecrets
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="two-secrets"}) > 120
        annotations:
          summary: 'Two secrets of the network are valid{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaOtherCluster
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="other-cluster"}) > 120
        annotations:
          summary: 'Another cluster has the same secret{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaConfigIgnored
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="config-ignored"}) > 120
        annotations:
          summary: 'The version of a peer ignores settings of the cluster{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboShared
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-shared"}) > 120
        annotations:
          summary: 'Peers share a Kubo, so their copies count as one{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaTooFewMembers
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="too-few-members"}) > 120
        annotations:
          summary: 'New pins fail, because their minimum exceeds the number of members{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaTooFewPeersForPins
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="too-few-peers-for-pins"}) > 120
        annotations:
          summary: 'Pins have fewer holders than their minimum{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsCannotMove
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pins-cannot-move"}) > 120
        annotations:
          summary: 'Pins cannot move away from drained or lost peers{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsNotSpread
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="pins-not-spread"}) > 120
        annotations:
          summary: 'Pins cannot get a copy in a place that was asked for{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKubosNotConnected
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubos-not-connected"}) > 120
        annotations:
          summary: 'Kubos are not connected to each other{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboCannotAnnounce
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-cannot-announce"}) > 120
        annotations:
          summary: 'A Kubo has lost its connection to the DHT{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboAnnouncesLate
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-announces-late"}) > 120
        annotations:
          summary: 'A Kubo is behind with announcing its content{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaKuboNotDialable
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code="kubo-not-dialable"}) > 120
        annotations:
          summary: 'A Kubo cannot be dialled from the internet{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaProblem
        expr: max without (instance, pod) (flotilla_problem_age_seconds{code!~"removed|state-differs|pins-lost-everywhere|mass-removal|not-ready|peer-outdated|no-leader|changes-stalled|disk-hung|log-entry-skipped|etcd-full|etcd-member-unusable|etcd-unsupported|holders-unreachable|peer-unreachable|kubo-unreachable|kubo-lacks-swarm-key|kubo-cannot-pin|kubo-blocked|pins-unreadable|denied-content-kept|takedown-pending|pins-failed|auto-gc-blocked|kubo-full|peer-lagging|disk-slow|peers-not-connected|peers-relayed|kubos-relayed|clock-wrong|certificate-expiring|token-expiring|name-expiring|name-taken-over|name-unresolved|name-without-content|name-behind-source|pins-lost|pin-checks-refused|kubo-outdated|kubo-serves-no-blocks|kubo-needs-restart|ipfs-proxy-broken|gateway-broken|block-index-stuck|backups-stopped|backup-failed|backup-damaged|backup-incomplete|notices-undelivered|unexpected-error|disk-nearly-full|kubo-nearly-full|kubo-import-differs|pins-not-imported|no-secret|two-secrets|other-cluster|config-ignored|kubo-shared|too-few-members|too-few-peers-for-pins|pins-cannot-move|pins-not-spread|kubos-not-connected|kubo-cannot-announce|kubo-announces-late|kubo-not-dialable"}) > 120
        annotations:
          summary: 'There is a problem: {{ $labels.code }}{{ with $labels.peer }} ({{ . }}){{ end }}'
          description: '"flotilla health" says why, and what to do.'
      - alert: FlotillaPinsUnreachable
        expr: max without (instance, pod) (flotilla_pins_unreachable) > 0
        for: 300s
        labels: {severity: critical}
        annotations:
          summary: '{{ $value }} pins have no copy that can be reached'
          description: 'Start the peers and Kubos that are down.'
      - alert: FlotillaSecretsRefused
        expr: sum without (instance, pod) (increase(flotilla_refused_secrets_total[10m])) > 100
        labels: {severity: warning}
        annotations:
          summary: 'The port {{ $labels.door }} has refused more than 100 passwords or tokens in 10 minutes'
          description: 'A program has an old secret, or a client is guessing. The log of the peers has the addresses.'
      - alert: FlotillaGatewayBusy
        expr: increase(flotilla_gateway_refusals_total{reason="busy"}[10m]) > 100
        labels: {severity: critical}
        annotations:
          summary: 'The gateway of {{ $labels.instance }} has turned away more than 100 requests in 10 minutes'
          description: 'All its slots are taken. Put more peers behind its name, or lower api.gateway.client_requests_max.'
      - alert: FlotillaNotMonitored
        expr: absent(flotilla_problems)
        for: 300s
        labels: {severity: critical}
        annotations:
          summary: Prometheus gets no metrics of any peer
          description: 'All peers are down, or observations.metrics.enable_stats is not set.'

/** Commands that set up, watch and change the cluster itself. */
import { type Chapter, failing, rest, run, start, stop, textAndJson } from '../steps.ts'

const unreachable = (line: string) => failing(run(`${line} --host $closedUrl`))

export const monitoring: Chapter = {
  title: 'monitoring',
  steps: [
    run('pin add $one --wait=all'),
    // The peer counts the copies in the background.
    run('status --json', { awaits: /"problems":\[\].*"tolerance":\{"machines":2/ }),
    run('status', { awaits: /^(?=.*Any 2 machines)(?=.*Nothing is wrong)/s }),
    ...textAndJson('health', { awaits: /^exit 0/ }),
    // The peers are printed as they answer. Each learns in the background that its Kubo is connected to both others.
    run('peers ls --json', { isUnordered: true, awaits: /("kubos":\["[^"]+","[^"]+"\].*){3}/s }),
    run('peers ls'),
    ...['id', 'version', 'health alerts'].flatMap(line => textAndJson(line)),
    ...['status', 'health', 'id', 'version', 'peers ls', 'health alerts'].map(unreachable),
    run('health --alive'),
    failing(run('health --notify')),
    run('health metrics'),
    run('health metrics freespace', { masks: [[/(?<= )\d+s(?= )/g, '<age>']] }),
    run('health metrics freespace --json', {
      masks: [
        [/("expire"|"received_at"):\d{19}/g, '$1:"<nanoseconds>"'],
        [/(?<="value":"\d{3})\d{8}/g, '<digits>']
      ]
    }),
    unreachable('health metrics'),
    run('health graph', { isUnordered: true }),
    unreachable('health graph'),
    rest('GET', '/health'),
    rest('GET', '/health/ready'),
    failing(rest('GET', '/absent'))
  ]
}

export const settings: Chapter = {
  title: 'settings',
  steps: [
    run('config set replication_factor_min=1 replication_factor_max=2'),
    // The other events depend on the timing of the start.
    ...textAndJson('events', {
      masks: [
        [/^(?!.*replication_factor).*\n/gm, ''],
        [/(?<="id":")\d{13}/g, '<milliseconds>']
      ]
    }),
    failing(run('events --since someday')),
    failing(run('config set replication_factor_min=many')),
    failing(run('config set absent=1')),
    ...textAndJson('config ls'),
    unreachable('config ls'),
    ...textAndJson('config get replication_factor_max', { peer: 1 }),
    failing(run('config get absent')),
    run('pin add $one --wait=all'),
    run('config unset replication_factor_min replication_factor_max'),
    failing(run('config unset absent'))
  ]
}

const firstLine = { masks: [[/(?<=\n).*/gs, '']] } as const
const newPeer = { env: { FLOTILLA_PATH: 'new-peer' } }

export const setup: Chapter = {
  title: 'setup',
  steps: [
    run('--version'),
    failing(run('')),
    failing(run('nonsense')),
    failing(run('daemon', newPeer)),
    run('init --json', { ...newPeer, saves: { newPeerId: /(12D3\w+)/ } }),
    failing(run('init', newPeer)),
    run('init --force --profile wan', newPeer),
    failing(run('init --force --peers nonsense', newPeer)),
    // The scripts list all commands and options, which the tests of the released interfaces compare.
    run('completion bash', firstLine),
    failing(run('completion tcsh')),
    // Even a dry run asks the systemd of the machine, so these steps end before that.
    run('install --dry-run --help', firstLine),
    failing(run('install --dry-run --kubo nonsense')),
    start('up --json --peers 1 --dir local --base-port $upPort --ipfs $kuboProgram', {
      name: 'up',
      readyText: '"peers"',
      showsLine: true,
      saves: { localPeerId: /(12D3\w+)/ },
      masks: [[/"pid":\d+/g, '"pid":"<pid>"']]
    }),
    stop('up'),
    failing(run('up --peers 0'))
  ]
}

/** The positions in the log vary. */
const stopped = {
  peer: 2,
  masks: [[/(?<=index |_index":|--accept-data-loss \d+\/)\d+/g, '0']]
} as const
/** The size of Kubo's own files varies. */
const used = { masks: [[/(?<=\()[\d.]+ [kM]B(?=\))/g, '<bytes>']] } as const

export const members: Chapter = {
  title: 'members',
  steps: [
    run('pin add $one --wait=all'),
    run('pin add $two --rmin 1 --rmax 1 --allocations peer-2 --wait=all'),
    run('peers add --for 2h', { saves: { invitation: /^flotilla-invitation-2:(\S+)/ } }),
    run('init --join -', {
      env: { FLOTILLA_PATH: 'invited-peer' },
      stdin: 'flotilla-invitation-2:$invitation\n',
      saves: { invitedPeerId: /peer id (12D3\w+)/ }
    }),
    failing(run('peers add --for soon')),
    run('peers invitations --json', { saves: { invitationId: /"id":"([^"]+)"/ } }),
    run('peers invitations'),
    unreachable('peers invitations'),
    run('peers revoke $invitationId'),
    failing(run('peers revoke absent')),
    ...textAndJson('peers plan'),
    ...textAndJson('peers plan --drain peer-2'),
    run('peers plan --stop peer-1'),
    failing(run('peers plan --stop peer-1 peer-2')),
    failing(run('peers plan --drain nobody')),
    ...textAndJson('peers balance --dry-run', used),
    unreachable('peers balance --yes'),
    run('peers cordon peer-1'),
    run('peers maintenance peer-1 --for 3h --json'),
    run('peers uncordon peer-1'),
    ...['cordon nobody', 'maintenance peer-1', 'uncordon nobody', 'drain nobody', 'rm nobody'].map(words => failing(run(`peers ${words}`))),

    ...textAndJson('secret status'),
    unreachable('secret status'),
    run('secret replace --keep-old'),
    unreachable('secret replace'),
    run('secret end-old'),
    unreachable('secret end-old'),

    // The pins are read when the drain has moved the copy.
    [run('peers drain peer-2'), rest('GET', '/allocations/$two', { awaits: /"allocations":\["\$peer[01]Id"\]/ })],
    run('pin rm $two'),
    stop('peer-2'),
    run('peers rm peer-2'),
    run('leave', { peer: 1 }),
    stop('peer-1', { endsByItself: true }),
    failing(run('leave')),
    stop('peer-0'),

    // This peer was stopped before its removal, so it still waits for the other two.
    ...textAndJson('state info', stopped),
    run('state export --offline', stopped),
    run('recover', { ...stopped, saves: { lastEntry: /--accept-data-loss (\d+\/\d+)/ } }),
    failing(run('recover --accept-data-loss 0/0', stopped)),
    run('recover --accept-data-loss $lastEntry', stopped),
    run('state import --offline cids.txt', stopped),
    start('daemon', { name: 'the survivor', peer: 2, readyText: '"msg":"ready"' }),
    run('pin ls --json', { peer: 2 })
  ]
}

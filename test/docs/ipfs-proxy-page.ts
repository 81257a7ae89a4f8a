/** The page `docs/reference/ipfs-proxy.md`: printed from the table of commands and from the rows of the configuration. */
import { configKeys } from '../../cli/config/config.ts'
import { table as commands, nameCommands, passed } from '../../proxy/kubo/commands/table.ts'

const settings = [
  'api.ipfsproxy.listen_multiaddress',
  'api.ipfsproxy.node_multiaddress',
  'api.ipfsproxy.node_https',
  'flotilla.kubo_authorization',
  'flotilla.pin_wait',
  'flotilla.keep_trying',
  'flotilla.repository_sums',
  'flotilla.strict_pinning',
  'flotilla.door_access',
  'flotilla.require_token',
  'flotilla.host_names'
]

export function ipfsProxyPage(): string {
  return `${[
    '# IPFS proxy',
    [
      'Port 9095 speaks the RPC API of Kubo, so `ipfs` and other IPFS programs work with it.',
      'Calls that pin become pins of the cluster.',
      'The cluster also answers for [its names](#names-and-keys).',
      'All other calls pass to the Kubo behind the proxy, and their answers come back unchanged.',
      'That Kubo also applies its own checks to each request: method, origin, referer, user agent and `API.Authorizations`.'
    ].join('\n'),
    'The tables of commands and settings are printed from the code, and a test compares them.',
    '## Commands that the cluster answers',
    table(['command', 'what happens'], [...Object.entries(commands).map(([command, { does }]) => [`\`${command}\``, does])]),
    [
      'Options, arguments, errors, formats (`json`, `text`, `xml`) and CID bases are those of Kubo.',
      'If a call cannot be read, Kubo refuses it.'
    ].join('\n'),
    '## Names and keys',
    [
      'A call that is about a [name of the cluster](names.md) works on any peer. `self`, and keys that live in Kubo, pass as they are.',
      'Make the name first, by `flotilla deploy`, `flotilla name set` or `flotilla name import`.'
    ].join('\n'),
    table(['command', 'what happens'], [...Object.entries(nameCommands).map(([command, { does }]) => [`\`${command}\``, does])]),
    [
      '- `/ipns/NAME` leads to the current version at once in the arguments of `pin/add`, `pin/rm`, `pin/update`, `resolve`, `cat`, `get`, `ls`, `refs` and the commands that read a block or a DAG.',
      '  NAME is the IPNS name, a domain, or a label without a dot that is no customer’s. Kubo gets the path under `/ipfs/`, unless it reads the argument from the body.',
      '- `name/publish` needs the content, also with `resolve=false`. It returns when the record is agreed, a moment before the network has it, so `allow-offline` and `allow-delegated` change nothing.',
      '  A value under `/ipns/` is resolved once; to follow it, use `flotilla name track`.',
      '- `ttl` stays with the name. `lifetime`, `sequence` and `v1compat` apply to this record, and the cluster [renews it](names.md#records) with a long lifetime.',
      '  The lifetimes `24h` and `48h0m0s`, and the TTLs `1h0m0s` and `5m0s`, count as not given, because older versions of `ipfs` send them by default.',
      '- A token that may `pin` can publish to the names that it may change. It cannot use the keys of Kubo.'
    ].join('\n'),
    '## Commands that pass to one Kubo',
    table(['command', 'what to know'], [...Object.entries(passed).map(([command, knows]) => [`\`${command}\``, knows])]),
    [
      'The proxy reads the list of commands from Kubo at its start and every ten minutes.',
      'A command of a newer Kubo that pins, and is not in the first table, passes with a warning in the log.',
      'The metric `flotilla_unreplicated_pinning_calls_total` counts such calls; with `flotilla.strict_pinning` they are refused with status 501.'
    ].join('\n'),
    '## When a pin returns',
    table(
      ['level', 'the call returns when'],
      [
        ['`committed`', 'the pin is agreed. Its content is fetched afterwards.'],
        [
          '`min`',
          'the pin has its minimum of copies (`replication_factor_min`); with -1, every [available peer](../failures.md#a-peer-is-sick) has one, and at least one.'
        ],
        ['`all`', 'all holders have their copies.']
      ]
    ),
    [
      'Set the level by `flotilla.pin_wait`.',
      'For a single call, use the header `X-Flotilla-Wait: <level>` or the option `flotilla-wait=<level>`; the option takes precedence.',
      'Another word is refused with status 400.'
    ].join('\n'),
    [
      '- A pin that was answered survives the loss of any minority of the peers, of the leader, and of the Kubo behind the proxy.',
      '- `pin add --progress` shows the peer that is furthest, twice a second, in nodes and bytes.',
      '- If the client disconnects or its `timeout` ends, the call ends as in Kubo. A new pin of this call is removed again, unless somebody has pinned the CID',
      '  meanwhile, and an existing one [stays as it was](pins.md). With `flotilla.keep_trying` a new pin stays.',
      '- An upload that Kubo has received completely is finished there, even if its client disconnects. But an import that lacks a block is ended:',
      '  a second after its client has left, or after `ipfs_connector.ipfshttp.pin_timeout`.',
      '- The answer to an upload names a root when the cluster has pinned it; until then Kubo keeps a pin of its own. If a later root fails, the named roots stay pinned.',
      '- Without a majority, calls that change pins fail [within seconds](guarantees.md), at the latest after `flotilla.propose_timeout` or their own `timeout`, with an error in the form of Kubo. All others work.'
    ].join('\n'),
    '## While Kubo is down',
    'If the Kubo behind the proxy is stopped or frozen, the proxy of another member answers, over the port for peers. A frozen Kubo is noticed after some seconds.',
    table(
      ['calls', 'what happens'],
      [
        [
          '`cat`, `get`, `ls`, `refs`, `resolve`, `block/get`, `block/stat`, `dag/get`, `dag/export`, `dag/resolve`, `dag/stat`, `version`, `commands`',
          'A member whose Kubo works answers, if possible one that has the content.'
        ],
        [
          '`add`, `block/put`, `dag/put` and `dag/import`, if they pin',
          'Of the members that can take a copy, the one with the most free space takes the upload.'
        ],
        ['`pin/add`, `pin/rm`, `pin/update`; `pin/ls` of recursive or direct pins', 'This peer answers, and a member resolves paths.'],
        [
          'all others, such as `id`, `files`, `key`, `config` and `swarm`; options that a token may not use, such as `nocopy` and `to-files`',
          'Status 502.'
        ]
      ]
    ),
    [
      '- **Rights.** This peer checks the client, and a token keeps its prefix and quotas. Browsers may call only from the origins that Kubo allows by default.',
      '  Only Kubo can check a secret of its `API.Authorizations`, so such clients get 502; tokens and the secrets of `flotilla.door_access` work.',
      '  The `flotilla.kubo_authorization` of both peers must allow the command. Of the Kubos’ own denylists, the member’s applies.',
      '- **CIDs.** The peer reads Kubo’s `Import` settings every 15 seconds by `config/show`, keeps them in `data/kubo-profile.json`, and sends them as options.',
      '  Three have no option, so a member with the same values is preferred. With another `UnixFSHAMTDirectorySizeThreshold` or `UnixFSHAMTDirectorySizeEstimation`,',
      '  `add` fails for a folder that may be large enough to be sharded. With another `UnixFSPBNodeFieldOrder` it always fails.',
      '- **Calls under way** move to a member if their answer has not begun, and at most 8 MiB of an upload have been sent. Other uploads fail, and so do reads whose',
      '  arguments are in the body. A download that has begun waits for a frozen Kubo.',
      '- A member takes no calls if its IPFS proxy is off, if it runs 0.3.0 or older, or if this peer cannot dial it.'
    ].join('\n'),
    '## Differences to Kubo',
    [
      '- An upload that pins never reports a failure in the trailer `X-Stream-Error`, which many clients do not read. Before its first line it gets an error status.',
      '  Later the error is the last value, and the connection breaks: `ipfs` prints the message, and libraries report a broken response.',
      '- The chunks of an answer can have other sizes.',
      '- A call that changes pins gets status 400 if an option cannot be read or is given twice, also if that Kubo would ignore the option.',
      '- If an upload fails half-way, Kubo names roots that it then does not pin. The proxy does not name them.',
      '- `pin/add` with progress may show no figures for a CID that is already pinned, because its blocks are not read again.',
      '- The Kubos that hold a pin announce it to the network, each by its own settings `Import.FastProvide…`. The options `fast-provide-dag` and `fast-provide-wait` of',
      '  `pin/add` and `pin/update` apply only to the Kubo behind the proxy, if it holds the pin. `X-Flotilla-Unannounced` counts the pins that it does not hold.',
      '  `fast-provide-root=false` also applies only to that Kubo.',
      '- If a list fails half-way, the connection of an HTTP/1.0 client is reset. Kubo ends the list as if it were complete.',
      '- `pin/ls` with several arguments shows the type of each of them. Kubo mixes them up.',
      '- Pins that only the Kubo behind the proxy has are not in `pin/ls`, and `pin/rm` can remove them.',
      '- Without a leader or a state the status is 503.'
    ].join('\n'),
    '## MFS',
    [
      'The files of `ipfs files` are only in the Kubo behind the proxy, which keeps them in garbage collections.',
      'To replicate their present state, pin its root through the proxy:'
    ].join('\n'),
    '```sh\nipfs --api /ip4/127.0.0.1/tcp/9095 pin add --name my-files $(ipfs --api /ip4/127.0.0.1/tcp/9095 files stat --hash /)\n```',
    'With the [pinning service](pinning-service.md) of the cluster, Kubo does this itself after every change:',
    [
      '```sh',
      'ipfs pin remote service add cluster http://127.0.0.1:9097 <token>',
      `ipfs config --json Pinning.RemoteServices.cluster.Policies.MFS '{"Enable": true, "PinName": "my-files", "RepinInterval": "5m"}'`,
      '```'
    ].join('\n'),
    '## Settings',
    table(
      ['key', 'default', 'what it does'],
      settings.map(path => {
        const { row } = place(path)
        return [`\`${path}\``, row.shownDefault ?? `\`${JSON.stringify(row.kind.toJson(row.default))}\``, row.help]
      })
    ),
    'Each secret in `flotilla.door_access` allows the paths that begin with one of its `AllowedPaths`, and `/api/v0/version`:',
    [
      '```json',
      JSON.stringify(
        {
          flotilla: {
            door_access: {
              uploader: { AuthSecret: 'bearer:<token>', AllowedPaths: ['/api/v0/add', '/api/v0/pin/add', '/api/v0/pin/ls'] },
              admin: { AuthSecret: 'basic:<user>:<password>', AllowedPaths: ['/'] }
            }
          }
        },
        null,
        2
      ),
      '```'
    ].join('\n')
  ].join('\n\n')}\n`
}

function place(path: string): (typeof configKeys)[number] {
  const found = configKeys.find(({ row }) => row.path === path)
  if (found === undefined) throw new Error(`there is no key ${path}`)
  return found
}

function table(head: readonly string[], rows: readonly (readonly string[])[]): string {
  const line = (cells: readonly string[]) => `| ${cells.map(cell => cell.replaceAll('|', '\\|')).join(' | ')} |`
  return [line(head), `|${'---|'.repeat(head.length)}`, ...rows.map(line)].join('\n')
}

/** The page `docs/reference/ipfs-proxy.md`: printed from the table of commands. */
import { table as commands, nameCommands, passed } from '../../proxy/kubo/commands/table.ts'
import { rowsOf as table } from './table.ts'

export function ipfsProxyPage(): string {
  return `${[
    '# IPFS proxy',
    [
      'Port 9095 speaks the RPC API of Kubo, so `ipfs` and other IPFS programs work with it.',
      'Calls that pin become pins of the cluster.',
      'A holder answers [the read of a pin](#reads) that this peer does not have.',
      'All other calls pass to the Kubo behind the proxy, and their answers come back unchanged.',
      'That Kubo also applies its own checks to each request: method, origin, referer, user agent and `API.Authorizations`.'
    ].join('\n'),
    '## Commands that the cluster answers',
    table(['command', 'what happens'], [...Object.entries(commands).map(([command, { does }]) => [`\`${command}\``, does])]),
    [
      'Options, arguments, errors, formats (`json`, `text`, `xml`) and CID bases are those of Kubo.',
      'If a call cannot be read, Kubo refuses it.',
      'A path may have any spelling that Kubo accepts, such as `CID/a`, `/ipld/CID`, `ipfs://CID` or `/ipfs/CID/a/../b`.'
    ].join('\n'),
    [
      'To list indirect pins, Kubo reads every block of its pins, so use `pin ls --type=recursive` if the roots are enough.',
      'It may have to do so for a single CID too, if it has that block. Uploads go on meanwhile.'
    ].join('\n'),
    '## Names and keys',
    [
      'The [cluster’s names](names.md) work on any peer. Calls for `self` and Kubo’s other keys pass to Kubo.',
      'Make the name first, by `flotilla deploy`, `flotilla name set` or `flotilla name import`.'
    ].join('\n'),
    table(['command', 'what happens'], [...Object.entries(nameCommands).map(([command, { does }]) => [`\`${command}\``, does])]),
    [
      '- `/ipns/NAME` leads to the current version at once in the arguments of `pin/add`, `pin/rm`, `pin/update`, `resolve`, `cat`, `get`, `ls`, `refs` and the commands that read a block or a DAG.',
      '  NAME is the IPNS name, a domain, or a label that has no dot and is not a customer’s. Arguments that Kubo reads from the body are not translated.',
      '- `name/publish` needs the content, also with `resolve=false`. It returns when the record is agreed, a moment before the network has it, so `allow-offline` and `allow-delegated` change nothing.',
      '  A value under `/ipns/` is resolved once; to follow it, use `flotilla name track`.',
      '- `ttl` stays with the name. `lifetime`, `sequence` and `v1compat` apply to this record, and the cluster [renews it](names.md#records) with a long lifetime.',
      '  The lifetimes `24h` and `48h0m0s`, and the TTLs `1h0m0s` and `5m0s`, are ignored, because older versions of `ipfs` send them by default.',
      '- A token that may `pin` can publish to the names that it may change. It cannot use the keys of Kubo.'
    ].join('\n'),
    '## Commands that pass to one Kubo',
    table(['command', 'what to know'], [...Object.entries(passed).map(([command, knows]) => [`\`${command}\``, knows])]),
    [
      'The proxy reads the list of commands from Kubo at its start and every ten minutes.',
      'If a newer Kubo has an unknown command that pins, the proxy refuses it with status 501, because its pin would be on one Kubo only.',
      'The metric `flotilla_unreplicated_pinning_calls_total` counts such calls.'
    ].join('\n'),
    '## When a pin returns',
    table(
      ['level', 'the call returns when'],
      [
        ['`committed`', 'the pin is agreed. Its content is fetched afterwards.'],
        [
          '`min`',
          'the pin has its minimum of copies (`replication_factor_min`), and [a second one](../pinning.md#the-number-of-copies); with a maximum of -1, also every [available peer](../failures.md#a-peer-is-sick) has one. Once a majority of the peers has it too, the others get 5 s more, and a client that leaves removes nothing.'
        ],
        ['`available`', 'the pin has its minimum, and every available holder has its copy, however slow it is.'],
        ['`all`', 'all holders have their copies, also those that are sick or cordoned.']
      ]
    ),
    [
      'Set the level by `flotilla.pin_wait`. Its value `available` also applies to deploys, and to `--wait` and the REST API without a level.',
      'Its value `committed` does not apply to uploads.',
      'For a single call, use the header `X-Flotilla-Wait: <level>` or the option `flotilla-wait=<level>`; the option takes precedence.',
      'Any other value is refused with status 400.',
      'For many pins, use `committed`, concurrent calls or [an import](../import.md): by default, each call waits for the Kubos.'
    ].join('\n'),
    [
      '- `pin add --progress` shows the peer that is furthest, twice a second, in nodes and bytes.',
      '- If the client disconnects or its `timeout` ends, the call ends as in Kubo. A pin that it created is removed, unless another caller has pinned the CID',
      '  meanwhile, and an existing one [stays as it was](pins.md). With `flotilla.keep_trying` a new pin stays.',
      '- An `add` that Kubo has received completely is finished, even if its client disconnects. An import that lacks a block fails',
      '  after `ipfs_connector.ipfshttp.pin_timeout`, or when its client leaves.',
      '- Kubo stores an upload without a pin, and the peer then pins each root. The answer names a root when it has its copies. If those fail, the pin stays, and gets them later. If a later root fails, the named roots stay pinned.',
      '- Without a majority, calls that change pins fail [within seconds](guarantees.md), and all others work. Without a leader or a state, the status is 503.'
    ].join('\n'),
    '## Calls with many roots',
    [
      '`ipfs add *`, and `pin add` or `pin rm` with many arguments, take a few round trips for every hundred roots. Up to 124 roots of one call are agreed in batches and',
      'copied side by side. The same holds for `block/put`, `dag/put`, `dag/import`, and uploads at the REST API. A root that occurs twice waits for its first occurrence.'
    ].join('\n'),
    'The first root that fails ends the call, except in `dag/import`. The roots before it stay.',
    [
      '| the root fails because | the roots behind it |',
      '|---|---|',
      '| it cannot be resolved, is not pinned, or is refused, as by a quota or a deny rule | are not changed |',
      '| it gets no copies, or the client leaves | may have been pinned meanwhile. Those of `pin/add` are rolled back, also with `flotilla.keep_trying`. Existing pins get their names and expiry back, and nothing goes into the trash. The change feed shows both steps |',
      '| the peer stops, or the majority is lost | may stay pinned, up to 123 of them |'
    ].join('\n'),
    [
      'The roots of `add` are not rolled back: if one gets no copies or the client leaves, all that Kubo has stored become pins of the cluster, also those that the answer has not named.',
      'They get no pins behind a refused root, for a customer, and if Kubo or the peer stops. Nor do the later roots of `block/put`, `dag/put` and `dag/import`.',
      'A file that has arrived only in part when its client leaves is never pinned.'
    ].join('\n'),
    [
      'Calls that overlap see each other’s pins before those are complete:',
      '',
      '- If two clients remove one CID at the same moment, both calls may succeed. A call that still waits for the copies of that CID fails.',
      '- If two calls pin one CID and both fail, the pin is rolled back, at whichever members they were made. That can take up to ten seconds after the second has failed.',
      '  The pin stays if the second fails more than an hour after the first, or the member of the first has restarted.'
    ].join('\n'),
    '## Reads',
    [
      'Kubo stores every block that it fetches. So that reading needs no space, the Kubo of a holder answers the read of a pin that this peer does not have,',
      'over the port for peers. With `flotilla.read_from_holders` set to `false`, holders answer only while this peer has',
      'less than a quarter of its usable space left.'
    ].join('\n'),
    table(
      ['read', 'who answers'],
      [
        [
          '`cat`, `get`, `ls`, `block/get`, `dag/get`, `dag/export`, `dag/stat`, `dag/resolve` and `resolve` of a pin, of a path below it, or of a name of the cluster',
          'This Kubo if it has the pin, otherwise a holder whose copy is complete. If there is none, or none answers, this Kubo fetches the content.'
        ],
        [
          'the same of a pin whose holders are all distant, with round trips of about 50 ms or more; or of a CID that is not the root of a pin',
          'This Kubo, which keeps the blocks until its next garbage collection. With less than 40 % of its usable space left, a member that has the CID.'
        ],
        [
          'the same if no holder’s Kubo is known to [check its blocks](../production.md#kubos-settings); `get --compress` and `ls --stream`',
          'This Kubo, because it hashes what it fetches, and its answer does not depend on one holder. Once it is [nearly full](peers.md#disk-space), a holder.'
        ],
        [
          '`refs`, `block/stat` and `files`; a read with `offline`, `local-only`, an unknown option, arguments in the body, or a name from outside the cluster',
          'Always this Kubo. So `refs -r` fetches content into it, and `block/stat --offline` shows whether it has a block.'
        ]
      ]
    ),
    [
      '- **Rights.** The Kubo behind the proxy checks the client, and its denylist is asked for the path. Only the holder’s denylist is asked for blocks below that path,',
      '  so give every member the same list. The `flotilla.kubo_authorization` of the holder must allow the command, or the next holder is asked.',
      '- **Failures.** If a holder fails, or sends nothing for five seconds, the other holders are asked, and then this Kubo. The first that answers continues at the same byte.',
      '  `cat` without `offset` and `length` asks for the rest. Other reads begin again, and skip what the client has if it is the same; in the archive of `get`, the times may differ.',
      '  `get --compress` and `ls --stream` are never continued: they break off if their holder fails, or is silent for two minutes.',
      '- **`timeout`** counts once for all Kubos that are asked. With less than 20 s, the next is asked after a quarter of it.',
      '- **Errors.** An error of a holder may be that of its copy. The client gets it if a second holder has the same before the first byte, or if this Kubo gets no further for two minutes.',
      '- The headers are those of the holder’s Kubo, except those for CORS.'
    ].join('\n'),
    [
      'At most 16 downloads of a Kubo’s copies (`cat`, `get`, `dag/export`) start at once, so that a burst leaves it time for uploads.',
      'The next starts when one ends, has to wait for its client, or has run for 2 s. Client addresses and customers take turns.'
    ].join('\n'),
    '### Reads on a full Kubo',
    [
      'No read fills the disk. Once only [the reserve](peers.md#disk-space) is left of it, reads that Kubo would have to fetch for are stopped, and their connections break.',
      'New ones get status 500:'
    ].join('\n'),
    '```\nError: the Kubo of this peer is full, and would have to fetch this content: read it at another peer, or have the operator free space with "flotilla ipfs gc"\n```',
    [
      'Holders still answer, and what Kubo has stays readable. Unless that is a pin, the proxy adds `offline` to the call, so content that Kubo has only in part ends',
      'with its error `block was not found locally`, and an IPNS name from outside the cluster is not looked up in the network.',
      'Reads leave at least 8 MiB of the disk. Kubo’s own ports are not checked, nor is a proxy that has another Kubo than its peer.'
    ].join('\n'),
    '## While Kubo is down',
    'If the Kubo behind the proxy is stopped or frozen, the proxy of another member answers, over the port for peers.',
    table(
      ['calls', 'what happens'],
      [
        [
          '`cat`, `get`, `ls`, `refs`, `resolve`, `block/get`, `block/stat`, `dag/get`, `dag/export`, `dag/resolve`, `dag/stat`, `files/stat` of `/ipfs/…`, `version`, `commands`',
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
      '  The `flotilla.kubo_authorization` of both peers must allow the command. The denylist of the answering Kubo applies.',
      '- **CIDs.** The peer reads Kubo’s `Import` settings every 15 seconds, and sends them to the member as options.',
      '  Three settings have no option, so it prefers a member with the same values. With a different `UnixFSHAMTDirectorySizeThreshold` or `UnixFSHAMTDirectorySizeEstimation`,',
      '  `add` fails for a folder that may be large enough to be sharded. With a different `UnixFSPBNodeFieldOrder` it always fails.',
      '- **Calls under way** move to a member if their answer has not begun, and at most 8 MiB of an upload have been sent. Other uploads fail, and so do reads whose',
      '  arguments are in the body, unless the outage was already known. A download that has begun waits for a frozen Kubo.',
      '- A member takes no calls if its IPFS proxy is off, or if this peer cannot dial it.'
    ].join('\n'),
    '## Differences from Kubo',
    [
      '- An upload that pins never reports a failure in the trailer `X-Stream-Error`, which many clients do not read. Before its first byte it gets an error status.',
      '  Later the error is the last value, and the connection breaks: `ipfs` prints the message, and libraries report a broken response.',
      '- A call that changes pins gets status 400 if an option cannot be read or is given twice, even if Kubo would ignore the option.',
      '- `add` with `silent` names nothing. Kubo still names the folders.',
      '- `block/put` with `pin` refuses a block of more than 2 MiB as Kubo does, but leaves no pin of it.',
      '- `pin/add` with progress may show no figures for a CID that is already pinned, because its blocks are not read again.',
      '- The Kubos that hold a pin announce it to the network, each by its own settings `Import.FastProvide…`. The options `fast-provide-dag` and `fast-provide-wait` of',
      '  `pin/add` and `pin/update` apply only to the Kubo behind the proxy, if it holds the pin. `X-Flotilla-Unannounced` counts the pins that it does not hold.',
      '  `fast-provide-root=false` also applies only to that Kubo.',
      '- If a command fails half-way, the connection of an HTTP/1.0 client is reset. Kubo ends the answer as if it were complete.',
      '- Malformed HTTP that Kubo tolerates gets status 400, such as bare line feeds, folded headers, or both a length and chunks.',
      '- A client that sends `Expect: 100-continue` is asked for its body even if Kubo then refuses the call.',
      '- A URL may have unescaped UTF-8. The connection then ends after that request, and a URL of more than about 1,400 bytes may get status 400.',
      '- Without `stream`, `pin/ls` sorts the keys of its object only within runs of about 20,000.',
      '- `pin/ls` of a CID that is not pinned has Kubo search all its pins, which delays new ones. `--type=recursive` avoids that.',
      '- `pin/ls` with several arguments shows the type of each of them. Kubo mixes them up.',
      '- Pins that only the Kubo behind the proxy has are not in `pin/ls`, and `pin/rm` can remove them.',
      '  To update one, `pin/add` it through the proxy first. Kubo keeps its own pin when the cluster unpins that CID, until a further `pin/rm`.',
      '- `pin/ls` lists a pin once it is agreed, even while `pin/add` still waits and no peer has the content. Kubo lists only complete pins. `flotilla status CID` shows the copies.'
    ].join('\n'),
    '## MFS',
    [
      'The files of `ipfs files` are only in the Kubo behind the proxy, which keeps them in garbage collections.',
      'Like Kubo, `files/cp` fetches only the root of its source. But if the source was uploaded through this member, the proxy first fetches all of it, because its copies may be elsewhere. The member remembers a root while it is pinned, and other CIDs of an upload for 30 days. Of an archive, those are the first 50,000 blocks.',
      'To replicate their present state, pin its root through the proxy:'
    ].join('\n'),
    '```sh\nipfs --api /ip4/127.0.0.1/tcp/9095 pin add --name my-files $(ipfs --api /ip4/127.0.0.1/tcp/9095 files stat --hash /)\n```',
    'That pin never completes if MFS links to content that no node has. [Connect an application](../applications.md#files-in-mfs) has Kubo pin the root at intervals, and restores the files.',
    '## Settings',
    'The configuration has the proxy’s [addresses](configuration.md#apiipfsproxy) and its [other keys](configuration.md#flotilla).',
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

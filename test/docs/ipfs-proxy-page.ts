/** The page `docs/reference/ipfs-proxy.md`: printed from the table of commands. */
import { table as commands, nameCommands, passed } from '../../proxy/kubo/commands/table.ts'
import { rowsOf as table } from './table.ts'

export function ipfsProxyPage(): string {
  return `${[
    '# IPFS proxy',
    [
      'Port 9095 speaks the RPC API of Kubo, so `ipfs` and other IPFS programs work with it. Calls that pin become pins of the cluster.',
      "Most other calls pass unchanged to the peer's own Kubo, called *this Kubo* below.",
      "This Kubo's checks apply to every call, such as its allowed origins and `API.Authorizations`. See also [who may do what](access.md)."
    ].join('\n'),
    '## Commands that the cluster answers',
    table(['command', 'what happens'], [...Object.entries(commands).map(([command, { does }]) => [`\`${command}\``, does])]),
    [
      'Options, paths, errors and output formats are those of Kubo.',
      'To list indirect pins, Kubo reads every block of its pins. So use `pin ls --type=recursive` if the roots are enough, also for a single CID. Blocks below a damaged one are left out.'
    ].join('\n'),
    '## Names and keys',
    [
      "The [cluster's names](names.md) work on any peer. Calls for `self` and Kubo's other keys pass to this Kubo.",
      'Create a name first, with `flotilla deploy`, `flotilla name set` or `flotilla name import`.'
    ].join('\n'),
    table(['command', 'what happens'], [...Object.entries(nameCommands).map(([command, { does }]) => [`\`${command}\``, does])]),
    [
      '- In the arguments of commands that pin or read, `/ipns/NAME` leads to the current version at once. NAME is the IPNS name, a domain, or a label. Labels that have a dot or belong to a customer do not work here.',
      '- `name/publish` needs the content, also with `resolve=false`. It resolves a value under `/ipns/` only once; to follow that value, use `flotilla name track`.',
      '- `ttl` stays with the name, while `lifetime` applies only until the cluster [renews the record](names.md#records). The lifetimes `24h` and `48h0m0s`, and the TTLs `1h0m0s` and `5m0s`, are ignored, because `ipfs` may send them by default.'
    ].join('\n'),
    '## Commands that pass to one Kubo',
    table(['command', 'what to know'], [...Object.entries(passed).map(([command, knows]) => [`\`${command}\``, knows])]),
    'If a newer Kubo has a command that pins and that flotilla does not know, the proxy refuses it with status 501. Otherwise its pin would be on one Kubo only.',
    '## When a pin returns',
    'A call that pins waits until it has reached a level:',
    table(
      ['level', 'the call returns when'],
      [
        ['`committed`', 'The pin is agreed. Its content is fetched afterwards.'],
        ['`min`, the default', 'The pin has its minimum of copies, and [normally at least two](../pinning.md#the-number-of-copies).'],
        [
          '`available`',
          'The pin has its minimum, and every [available](../failures.md#a-peer-is-sick) holder has its copy, however slow it is.'
        ],
        ['`all`', 'Every holder has its copy, including the sick ones.']
      ]
    ),
    'At `min`, a pin on every peer also waits for the available peers. Once a majority of all peers has it, the others get only 5 s more, and the pin stays even if the client leaves.',
    [
      '`flotilla.pin_wait` sets the level for all calls, but its value `committed` does not apply to uploads.',
      'For a single call, send the header `X-Flotilla-Wait: LEVEL`, or the option `flotilla-wait=LEVEL`.',
      'To pin many CIDs quickly, use `committed`, concurrent calls or [an import](../import.md).'
    ].join('\n'),
    table(
      ['if', 'then'],
      [
        [
          '`pin/add` fails, times out or loses its client',
          'A new pin is removed again, and an existing pin stays as it was. With `flotilla.keep_trying`, a new pin outlasts a timeout or a lost client.'
        ],
        [
          'the client of `add` leaves',
          'The roots that Kubo has received completely may still become pins. A file that has arrived only in part is never pinned.'
        ],
        ['an upload is agreed, but gets too few copies', 'The call fails. The pin stays, and gets its copies later.'],
        ['an archive lacks a block that no node provides', 'The call fails after `ipfs_connector.ipfshttp.pin_timeout`.'],
        ['the cluster has no majority', 'Calls that change pins fail within seconds. Other calls work.']
      ]
    ),
    '## Calls with many roots',
    [
      'The roots of one call, as in `ipfs add *` or `ipfs pin add CID1 CID2`, are copied side by side and answered in order. That is much faster than one call for each.',
      'The first root that fails ends the call, except in `dag/import`. The roots before it stay.'
    ].join('\n'),
    table(
      ['a root fails because', 'the roots after it'],
      [
        ['it cannot be resolved, or is refused', 'are not changed'],
        [
          'it gets no copies, or the client leaves',
          'are rolled back in `pin/add`. Those of an upload may become pins, although the answer does not list them.'
        ],
        ['the peer stops, or the majority is lost', 'may stay pinned']
      ]
    ),
    "Overlapping calls see each other's pins. For example, if one client removes a CID while another's `pin/add` still waits for its copies, that `pin/add` fails.",
    '## Reads',
    [
      'Kubo stores every block that it fetches. So if this peer does not hold a pin, a holder answers the read, which then takes no space here.',
      'To let members cache what they read, set `flotilla.read_from_holders` to `false`. Holders then answer only while this peer is short of space.'
    ].join('\n'),
    table(
      ['read', 'who answers'],
      [
        [
          '`cat`, `get`, `ls`, `resolve`, `block/get`, `dag/get`, `dag/export`, `dag/stat` or `dag/resolve` of a pin, or of a path below it',
          'This Kubo if it has the pin, and otherwise a holder. If no holder answers, this Kubo fetches the content.'
        ],
        [
          'the same, if all holders are 50 ms or more away, or none [checks its blocks](../production.md#kubos-settings)',
          'This Kubo, unless it is short of space.'
        ],
        ['a CID that is not the root of a pin; `get --compress`, `ls --stream`', 'This Kubo, unless it is short of space.'],
        [
          '`refs`, `block/stat`, `files`, and reads with `offline` or an unknown option',
          'Always this Kubo. So `refs -r` fetches content into it, and `block/stat --offline` shows whether it has a block.'
        ]
      ]
    ),
    [
      '- If a holder fails, or sends nothing for five seconds, another holder or this Kubo continues at the same byte. `get --compress` and `ls --stream` break off instead.',
      "- This Kubo's denylist applies to the requested path, and the holder's denylist to the blocks below that path. So give every Kubo the same denylist.",
      "- The holder's `flotilla.kubo_authorization` must allow the command."
    ].join('\n'),
    '### Reads on a full Kubo',
    'Reads through the proxy do not fill the disk. Once this Kubo [is full](../capacity.md#as-a-disk-fills), reads that would make it fetch blocks are stopped, and new ones get status 500:',
    '```\nError: the Kubo of this peer is full, and would have to fetch this content: read it at another peer, or have the operator free space with "flotilla ipfs gc"\n```',
    "Holders still answer, and what this Kubo has stays readable. Reads at Kubo's own ports have no such limit.",
    '## While Kubo is down',
    'If this Kubo is stopped or frozen, the proxy passes most calls to another member whose IPFS proxy is on.',
    table(
      ['calls', 'what happens'],
      [
        ['reads by CID or path, `version`, `commands`', 'A member whose Kubo works answers.'],
        ['uploads that pin', 'The member with the most free space takes the upload.'],
        ['`pin/add`, `pin/rm`, `pin/update`; `pin/ls` of recursive or direct pins', 'This peer answers.'],
        ['all others, such as `id`, `files`, `key`, `config` and `swarm`; uploads with `nocopy` or `to-files`', 'They get status 502.']
      ]
    ),
    [
      "- Tokens and the secrets of `flotilla.door_access` keep working. A secret from Kubo's `API.Authorizations` gets status 502, because only that Kubo can check it.",
      '- Browsers may call only from the origins that Kubo allows by default.',
      "- An upload gets the CIDs that this Kubo would have given it. If the other Kubo's `Import` settings make that impossible, the upload fails.",
      '- A running call moves to another member if its answer has not begun, and at most 8 MiB were uploaded. Otherwise it fails, or waits for the frozen Kubo.'
    ].join('\n'),
    '## Differences from Kubo',
    [
      '- `pin/ls` lists a pin once it is agreed, even if no peer has the content yet. `flotilla status CID` shows the copies.',
      '- `pin/ls` does not list [manual pins](pins.md#manual-pins), but `pin/rm` can remove them. To update a manual pin, first `pin/add` it through the proxy.',
      '- `pin/ls` does not sort a list of more than about 20,000 pins as a whole.',
      '- A failed upload gets an error status. If its answer has begun, the error is the last value, and the connection breaks. Kubo uses the trailer `X-Stream-Error`, which many clients ignore.',
      '- If a command fails half-way, the connection of an HTTP/1.0 client is reset.',
      '- A call that changes pins gets status 400 if an option is invalid or given twice.',
      '- `add --silent` prints nothing, not even the folders.',
      '- The options `fast-provide-…` apply only to this Kubo, and only if it holds the pin. Other holders follow their own settings. The header `X-Flotilla-Unannounced` counts the pins that this Kubo does not hold.',
      '- Malformed HTTP that Kubo tolerates gets status 400, such as bare line feeds or folded headers. So may a long URL with unescaped UTF-8.'
    ].join('\n'),
    '## MFS',
    'The files of `ipfs files` are only in this Kubo, and are lost with it. To replicate their present state, pin their root through the proxy:',
    '```sh\nipfs --api /ip4/127.0.0.1/tcp/9095 pin add --name my-files $(ipfs --api /ip4/127.0.0.1/tcp/9095 files stat --hash /)\n```',
    'That pin never completes if MFS links to content that no node has. Kubo can also [pin the root at intervals](../applications.md#files-in-mfs).',
    'As in Kubo, `files/cp` fetches only the root of its source. The exception is content that was uploaded through this member: the proxy fetches all of that first.',
    '## Settings',
    "The configuration has the proxy's [addresses](configuration.md#apiipfsproxy) and its [other keys](configuration.md#flotilla).",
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

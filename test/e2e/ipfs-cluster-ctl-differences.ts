/** Where the answers differ on purpose. Each names its row in the table of docs/coming-from-ipfs-cluster.md, which has the reason. */
import type { Difference } from '../support/answers.ts'

type Of = 'ctl' | 'requests' | 'clients'

const any = /./
/** Requests that ipfs-cluster answers with 400, and does all the same. */
const wrongOption = /^POST \/pins\/.*\?(replication-min=x|replication=2|shard-size=x|expire-(at=tomorrow|in)|pin-update=x|origins=)/

export const differences: readonly (Difference & { readonly of: Of })[] = [
  {
    of: 'ctl',
    row: 'Versions',
    call: /\b(id|version|peers ls)$/,
    go: /1\.1\.6|ipfscluster\/1\.0/,
    here: /^(\.version "|)\d+\.\d+\.\d+|\/flotilla\/1/
  },
  {
    of: 'requests',
    row: 'Versions',
    call: /^GET \/(id|version|peers)\b/,
    go: /1\.1\.6|ipfscluster\/1\.0/,
    here: /\.version "\d|\/flotilla\/1/
  },
  { of: 'clients', row: 'Versions', call: any, go: /1\.1\.6|ipfscluster\/1\.0/, here: /^(.*\.version|) "\d+\.\d+\.\d+|\/flotilla\/1/ },

  { of: 'ctl', row: 'More fields', call: /^--enc=json/, here: /\.ipfs_peer_addresses\[\]/ },
  { of: 'requests', row: 'More fields', call: any, here: /^x-accel-buffering: |\.(version \d|links\.|progress\.|ipfs_peer_addresses\[\])/ },
  { of: 'requests', row: 'More fields', call: /^GET \/(id|peers)\b/, here: /^\.services\./ },
  { of: 'clients', row: 'More fields', call: any, here: /\.(services\.|version \d|links\.|progress\.|ipfs_peer_addresses\[\])/ },

  { of: 'ctl', row: 'Failures', call: any, go: /Code: 500|^ {2}Message: /, here: /Code: (400|409)|^ {2}Message: / },
  { of: 'requests', row: 'Failures', call: any, go: /^500$|\.code 500$|^\.message /, here: /^(400|409)$|\.code (400|409)$|^\.message / },

  { of: 'requests', row: 'Wrong options', call: wrongOption, go: /^\.(?!code|message)/ },
  { of: 'requests', row: 'Wrong options', call: /\?user-allocations=x$/, go: any, here: any },

  {
    of: 'ctl',
    row: 'Direct pins',
    call: /^(--enc=json )?(status|recover)/,
    go: /UNEXPECTEDLY|unexpectedly|should be pinned|PINNING|PIN_QUEUED|QmY4AEnLaDsmALuWxkM8DTLojPL5ed5owMrYdZb31D6zcL/,
    here: /PINNED|pinned|\.error ""|^$|QmY4AEnLaDsmALuWxkM8DTLojPL5ed5owMrYdZb31D6zcL/
  },
  // ipfs-cluster pins the direct pin once more, and lists it in whatever state it is by then.
  { of: 'ctl', row: 'Direct pins', call: /^recover( --local)?$/, go: /: (PINNED|PINNING|PIN_QUEUED) / },
  { of: 'requests', row: 'Direct pins', call: any, go: /\.(mode "recursive"|max_depth -1)/, here: /\.(mode "direct"|max_depth 0)/ },

  { of: 'ctl', row: '`recover` of what is not pinned', call: /^recover bafkreifz/, go: any, here: any },
  { of: 'requests', row: '`recover` of what is not pinned', call: /^POST \/pins\/bafkreifz\w+\/recover$/, go: any, here: any },

  { of: 'ctl', row: 'Allocations of an upload', call: /^--enc=json add/, go: /\.allocations\[\]/ },
  { of: 'clients', row: 'Allocations of an upload', call: / add/, go: /\.allocations\[\]/ },

  { of: 'ctl', row: 'Traffic', call: /^health bandwidth/, go: / In: /, here: /^$/ },

  { of: 'requests', row: 'Web pages', call: /^(GET|DELETE) .* origin: /, go: any, here: any },
  { of: 'requests', row: 'Web pages', call: /\(peer-1\)$/, here: /^(vary|access-control-.*):/ },

  {
    of: 'requests',
    row: 'Wrong methods and paths',
    call: /^(GET \/pins\/(recover|ipfs\/\w+)|PUT \/pins|POST \/health|GET \/\/pins)$/,
    go: any,
    here: any
  },
  {
    of: 'requests',
    row: 'Wrong methods and paths',
    call: /^GET \/(pins\/(\?.*)?|id x-long.*)$/,
    go: /^(content-type: text|<a |431 )/,
    here: /^(content-type|\.)/
  },

  { of: 'requests', row: 'Times', call: /^GET \/pins\/bafkreifz\w+\?local=true$/, go: /created "0001/, here: /created "<time>/ },
  {
    of: 'ctl',
    row: '`peers rm`',
    call: /^peers rm /,
    go: /^exit code 2$|^An error occurred|^ {2}(Code|Message): /,
    here: /^exit code 0$|^$/
  }
]

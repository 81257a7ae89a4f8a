/** Commands that upload, pin, list and remove. */
import { type Chapter, failing, pinning, rest, run, textAndJson } from '../steps.ts'

export const uploads: Chapter = {
  title: 'uploads',
  steps: [
    // An upload without --name is named after its file now. An empty name keeps that difference out of all later steps.
    run('add a.txt'),
    run('add a.txt --name again --json'),
    run('add b.txt --name= --rmin 1 --rmax 2 --meta team=web --wait=all'),
    // Which of several small files share their holders depends on timing, so these go to all members.
    run("add 'with space.txt' empty.txt --name= --rmin 1 --rmax 3 --meta team=web --wait=all"),
    run('add large.bin --name= --cid-version 1 -Q --expire-at 2090-01-01T00:00:00Z', { peer: 1 }),
    run('add -r site --name site', { isUnordered: true }),
    run('add -r -H site --name= -Q --allocations peer-2 --rmin 1 --rmax 1'),
    run('add -w a.txt b.txt --json'),
    run('add - --name piped', { stdin: 'from a pipe\n' }),
    run('add $sourceGatewayUrl/ipfs/$one --name fetched'),
    ...['ls site', 'get site/index.html -o -'].map(line => run(line)),
    ...['ls absent', 'get absent'].map(line => failing(run(line))),
    failing(run('add absent.txt')),
    failing(run('add site')),
    failing(run('add next-site/index.html --rmin 5 --rmax 5')),
    failing(run('add a.txt --cid-version 7 --json')),
    rest('POST', '/add?name=by-rest&replication-min=1&replication-max=1', { files: ['node.json'] }),
    failing(rest('POST', '/add'))
  ]
}

export const pins: Chapter = {
  title: 'pins',
  steps: [
    ...textAndJson('pin ls'),
    run('pin add $one --wait=all'),
    run("pin add $two --name 'docs/second file' --rmin 1 --rmax 2 --meta a=1 --meta b=2 --wait=all"),
    run('pin add $three --name docs/third --expire-at 2090-01-01T00:00:00Z --allocations peer-2 --rmin 1 --rmax 1 --json', { peer: 1 }),
    run('pin add $tree --mode direct --wait=all'),
    run('pin add /ipfs/$tree/leaf ipfs://$modern --name several --wait=all'),
    run('pin add - --expire-in 30d --wait=all', { stdin: '$four\n' }),
    run('pin add $one --name first --wait=all'),
    failing(run('pin add')),
    failing(run('pin add nonsense')),
    failing(run('pin add nonsense --json')),
    failing(run('pin add $five --rmin 5 --rmax 5')),
    failing(run('pin add $five --rmin 2 --rmax 1')),
    failing(run('pin add $five --expire-in soon')),
    failing(run('pin add $five --allocations nobody --rmin 1 --rmax 1')),
    failing(run('pin add $five /ipfs/$tree/absent --wait=all')),
    failing(run('pin add $five --host $closedUrl')),

    ...textAndJson('pin ls'),
    run('pin ls $two $three'),
    run('pin ls -', { stdin: '$one\n' }),
    run('pin ls --name first'),
    run('pin ls --prefix docs/'),
    run('pin ls --search THIRD'),
    run('pin ls --order oldest --limit 1'),
    run('pin ls --since 1d --until 2090-01-01 --name first'),
    ...textAndJson('pin ls --size'),
    run('pin ls --largest 1'),
    failing(run('pin ls $six')),
    failing(run('pin ls $one $six')),
    failing(run('pin ls --since someday')),

    ...textAndJson('status $two'),
    run('status $three --local'),
    run('status --filter pinned'),
    run('status --filter error'),
    // The leader counts in the background, so its last count may be from before the latest copies.
    run('status --shortage short', { awaits: /^(?!.*\nout )/s }),
    run('status --weakest'),
    run('status $six'),
    failing(run('status nonsense')),
    failing(run('status --filter nonsense')),
    run('pin requests $two --json', { saves: { request: /"id":"([^"]+)"/ } }),
    run('pin requests $two'),
    failing(run('pin requests $six')),
    ...textAndJson('pin explain $three --no-network'),
    run('pin explain $six --no-network'),
    failing(run('pin explain nonsense')),
    ...textAndJson('pin recover $two'),
    failing(run('pin recover $six')),
    run('pin cancel $two'),
    failing(run('pin cancel nonsense')),

    run('pin edit $two --name edited'),
    run('pin edit $two --request $request --meta c=3 --expire-at 2091-01-01T00:00:00Z --json'),
    run('pin edit $three --permanent --rmin 2 --rmax 2'),
    run('pin edit $one $four --rmin 2 --rmax 2'),
    run('pin edit --all --rmin 3 --rmax 3'),
    failing(run('pin edit $six --name absent')),
    failing(run('pin edit $two')),
    run('pin update $two $six --wait=all'),
    failing(run('pin update $banned $six')),
    failing(run('pin update $two nonsense')),

    rest('POST', '/pins/$kept?name=by-rest&replication-min=1&replication-max=1&meta-a=b'),
    rest('GET', '/pins/$kept'),
    rest('GET', '/allocations/$kept'),
    rest('DELETE', '/pins/$kept'),
    failing(rest('DELETE', '/pins/$kept')),
    failing(rest('GET', '/allocations/$kept')),
    failing(rest('POST', '/pins/nonsense')),
    failing(rest('POST', '/pins/$kept?replication-min=5&replication-max=5')),

    run('pin rm $one'),
    run('pin rm /ipfs/$tree/leaf --json'),
    run('pin rm -', { stdin: '$four\n' }),
    failing(run('pin rm $one')),
    failing(run('pin rm $one $six')),
    failing(run('pin rm nonsense'))
  ]
}

export const trash: Chapter = {
  title: 'trash',
  steps: [
    run('pin add $one --name old/one --meta a=1 --rmin 2 --rmax 2 --wait=all'),
    run('pin add $two --name old/two --wait=all'),
    run('pin rm $one'),
    run('pin rm $two'),
    ...textAndJson('trash ls'),
    run('trash ls --long --prefix old/ --limit 1'),
    failing(run('trash ls nonsense')),
    run('trash restore --all --dry-run'),
    run('trash restore $one'),
    failing(run('trash restore $six')),
    failing(run('trash restore')),
    run('trash empty --all --dry-run'),
    failing(run('trash empty --all')),
    run('trash empty $two --yes --json'),
    run('trash ls')
  ]
}

/** Every import finds `$one` pinned with all options, so that the pins afterwards show which of them it keeps. */
const imports = [
  'cids.txt',
  'cids.txt --rmin 1 --rmax 1',
  'cids.txt.gz',
  'cids.json',
  'pin-ls.txt',
  'table.csv',
  'pinata.json',
  'names.json',
  'names.ndjson',
  'names.ndjson --rmin 1 --rmax 1',
  'names.ndjson --replace-all',
  'names.ndjson --keep-existing',
  'options.ndjson --dry-run',
  'options.ndjson --json',
  'options.ndjson --rmin 3 --rmax 3',
  'options.ndjson --replace-all',
  'options.ndjson --keep-existing'
]
const arrange = () => run('pin add $one --name before --rmin 1 --rmax 2 --meta a=1 --expire-at 2095-01-01T00:00:00Z --wait=all')

export const importsOverPins: readonly Chapter[] = imports.map(words => ({
  title: `import of ${words}`,
  steps: [arrange(), run(`state import ${words}`)]
}))

const factors = '"replication_factor_min":1,"replication_factor_max":1'
/** Four of these fill their owner's share of a pin. The status and its delegates depend on how far the holders are. */
const repeatedRequest = () =>
  pinning('POST', '/pins', {
    body: `{"cid":"$one","name":"hourly","meta":{"a":"${'x'.repeat(60_000)}"}}`,
    masks: [[/(?<="status":")\w+|(?<="delegates":\[)[^\]]*|,"info":\{.*?\}/g, '']]
  })

/** What a script relies on without looking. Each chapter ends with its difference, which would spread to further steps. */
export const scripts: readonly Chapter[] = [
  // The second CID repeats the first, because the release may have begun its call when it ends.
  { title: 'a closed pipe', steps: [run('pin add $one $one $two', { output: 'closed' })] },
  { title: 'nohup', steps: [run('pin add $one $two', { output: 'hung up' })] },
  {
    title: 'a lost secret',
    steps: [failing(run('token add unread', { output: 'closed' })), run('token rm unread')]
  },
  {
    title: 'near misses',
    steps: [
      arrange(),
      failing(rest('POST', '/replication', { body: `{${factors},"cids":["$one"]}` })),
      failing(rest('POST', '/sizes', { body: '{"pins":[{"cid":"$one"}]}' })),
      failing(rest('POST', '/ipfs/gc/pause?until=2h')),
      rest('DELETE', '/ipfs/gc/pause'),
      rest('POST', '/replication', { body: `{${factors},"pins":[{"cid":"$two","name":"of a list"}],"comment":"unknown"}` }),
      rest('POST', '/pins/recover?scrub=none'),
      failing(rest('POST', '/pins/recover?scrub=some')),
      failing(rest('DELETE', '/pins/$one?dry-run=true'))
    ]
  },
  {
    title: 'tables',
    steps: [arrange(), run('state import titled.csv'), run('pin rm -', { stdin: 'cid,name,copies\n$one,a report,3\n' })]
  },
  { title: 'a repeated request', steps: Array.from({ length: 5 }, repeatedRequest) }
]

export const state: Chapter = {
  title: 'state',
  steps: [
    arrange(),
    run('state import', { stdin: '$three\n' }),
    run('state import --from $kubo3Url'),
    run('state export'),
    run('state export --file export.ndjson --consistency linearizable', { writes: ['export.ndjson'] }),
    run('pin rm $one'),
    run('state import export.ndjson'),
    rest('GET', '/state/export'),
    rest('POST', '/state/import', { body: '{"cid":"$one","name":"by-rest"}\n{"cid":"$four"}\n' }),
    failing(rest('POST', '/state/import', { body: '{"cid":"nonsense"}\n' })),
    failing(run('state import absent.ndjson')),
    failing(run('state import broken.ndjson')),
    failing(run('state import cids.txt --rmin 1')),
    failing(run('state import --from $closedUrl')),
    failing(run('state export --file absent/export.ndjson')),
    failing(run('state export --offline')),
    failing(run('state info'))
  ]
}

/** The calls of port 9095 that the cluster answers. */
import { type Chapter, failing, type Route, rpc, run } from '../steps.ts'

const routes: readonly Route[] = ['directly', 'without keep-alive', 'through nginx', 'through a load balancer']
/** Progress is sent twice a second, so only its last line is the same in every run. */
const lastProgress = { masks: [[/^\{("Progress".*)?\}\n(?=\{("Progress"|\}))/gm, '']] } as const
/** Their number depends on the duration of the call. */
const heartbeats = { masks: [[/^ +/g, '<heartbeats>']] } as const
/** The holder that fails first gives the message. The one that has stored the root also names the block that its copy lacks. */
const firstFailure = { masks: [[/block \S+ is missing; no member has it intact: [^;]+; /g, '']] } as const

export const proxyPins: Chapter = {
  title: 'proxy pins',
  steps: [
    rpc('pin/ls?type=recursive'),
    rpc('pin/add?arg=$one'),
    rpc('pin/add?arg=$one&name=first', { peer: 1 }),
    rpc('pin/add?arg=$two&arg=/ipfs/$tree/leaf&encoding=json&stream-channels=true'),
    rpc('pin/add?arg=$tree&recursive=false'),
    rpc('pin/add?arg=$three&progress=true', lastProgress),
    rpc('pin/add?arg=$modern&encoding=text'),
    rpc('pin/add?arg=$four', { headers: { 'X-Flotilla-Wait': 'committed' } }),
    failing(rpc('pin/add')),
    failing(rpc('pin/add?arg=nonsense&encoding=text')),
    failing(rpc('pin/add?arg=$five&recursive=perhaps')),
    failing(rpc('pin/add?arg=$five&flotilla-wait=never')),
    failing(rpc('pin/add?arg=$one&recursive=false')),
    failing(rpc('pin/add?arg=$five&arg=/ipfs/$tree/absent&arg=$six')),
    failing(rpc('pin/add?arg=$six', { headers: { Origin: 'https://foreign.example' } })),
    failing({ ...rpc('pin/add?arg=$six'), method: 'GET' }),

    rpc('pin/ls?type=recursive&names=true'),
    rpc('pin/ls?type=direct&stream=true'),
    rpc('pin/ls?type=recursive&name=fir&encoding=text'),
    rpc('pin/ls?arg=$one&arg=$tree'),
    rpc('pin/ls?quiet=true&stream=true', { isUnordered: true }),
    failing(rpc('pin/ls?arg=$six')),
    failing(rpc('pin/ls?arg=$six&type=recursive&stream=true')),
    rpc('pin/verify'),
    failing(rpc('pin/verify?verbose=maybe')),
    failing(rpc('pin/ls?type=nonsense')),

    rpc('pin/update?arg=$one&arg=$six'),
    rpc('pin/update?arg=$six&arg=$one&unpin=false'),
    failing(rpc('pin/update?arg=$banned&arg=$one')),
    failing(rpc('pin/update?arg=$one')),

    rpc('pin/rm?arg=$one'),
    rpc('pin/rm?arg=$two&arg=$three&encoding=text', { peer: 2 }),
    rpc('pin/rm?arg=$tree&recursive=false'),
    failing(rpc('pin/rm?arg=$one')),
    failing(rpc('pin/rm?arg=$six&recursive=false')),
    failing(rpc('pin/rm?arg=$four&arg=$one&arg=$six')),
    failing(rpc('pin/rm?arg=nonsense'))
  ]
}

export const proxyUploads: Chapter = {
  title: 'proxy uploads',
  steps: [
    rpc('add', { files: ['a.txt'] }),
    rpc('add?pin-name=both&wrap-with-directory=true&cid-version=1', { files: ['a.txt', 'with space.txt'] }),
    rpc('add?progress=true', { files: ['large.bin'], peer: 1 }),
    rpc('add?replication-min=1&replication-max=1&name=few', { files: ['b.txt', 'empty.txt'] }),
    rpc('add?pin=false', { files: ['site/index.html'] }),
    rpc('add?only-hash=true', { files: ['node.json'] }),
    failing(rpc('add')),
    failing(rpc('add?chunker=nonsense', { files: ['a.txt'] })),
    failing(rpc('add?replication-min=5&replication-max=5', { files: ['node.json'] })),

    rpc('block/put?pin=true', { files: ['a.txt', 'b.txt'] }),
    rpc('block/put', { files: ['node.json'] }),
    failing(rpc('block/put?pin=true&mhtype=nonsense', { files: ['a.txt'] })),
    rpc('dag/put?pin=true', { files: ['node.json'] }),
    rpc('dag/put?store-codec=dag-json', { files: ['node.json'] }),
    failing(rpc('dag/put?pin=true', { files: ['a.txt'] })),
    rpc('dag/import?pin-roots=false', { files: ['tree.car'] }),
    rpc('dag/import?stats=true', { files: ['tree.car'] }),
    failing(rpc('dag/import', { files: ['cut.car'] })),
    failing(rpc('dag/import', { files: ['a.txt'] }))
  ]
}

export const proxyRoutes: readonly Chapter[] = routes.slice(1).map(route => ({
  title: 'proxy routes',
  steps: [
    rpc('pin/add?arg=$one', { route }),
    rpc('pin/update?arg=$one&arg=$two', { route }),
    rpc('pin/ls?type=recursive', { route }),
    rpc('pin/rm?arg=$two', { route }),
    rpc('add', { files: ['a.txt', 'b.txt'], route }),
    rpc('dag/import', { files: ['tree.car'], route }),
    failing(rpc('pin/add?arg=nonsense', { route })),
    failing(rpc('pin/rm?arg=$two', { route })),
    failing(rpc('add?replication-min=5&replication-max=5', { files: ['node.json'], route })),
    failing(rpc('dag/put?pin=true', { files: ['a.txt'], route }))
  ]
}))

export const unavailableContent: Chapter = {
  title: 'content that no node has',
  steps: [
    rpc('pin/add?arg=$one'),
    failing(rpc('pin/add?arg=$missing&timeout=1s')),
    // Each of these takes the whole pin timeout.
    [
      ...routes.map((route, index) => failing(rpc(`pin/add?arg=$missing${index + 1}`, { route, ...heartbeats }))),
      failing(rpc('pin/update?arg=$one&arg=$missing6', { route: 'through a load balancer', ...heartbeats })),
      failing(rpc('pin/add?arg=$missing7&progress=true', lastProgress)),
      failing(rpc('dag/put?pin=true', { files: ['dangling.json'], ...firstFailure })),
      failing(run('pin add $missing --wait'))
    ]
  ]
}

export const repository: Chapter = {
  title: 'repository',
  steps: [
    rpc('pin/add?arg=$one'),
    // What the earlier chapters have left depends on which Kubo was asked for a block first.
    run('ipfs gc --yes', { isUnordered: true, masks: [[/\d+ blocks?/g, '<count> blocks']] }),
    rpc('repo/stat'),
    rpc('stats/repo?size-only=true'),
    failing(rpc('repo/stat?size-only=perhaps')),
    failing(rpc('stats/repo?human=perhaps')),
    rpc('pin/add?arg=$two'),
    rpc('pin/rm?arg=$two'),
    rpc('repo/gc', { isUnordered: true }),
    failing(rpc('repo/gc?quiet=perhaps')),
    rpc('pin/add?arg=$two'),
    rpc('pin/rm?arg=$two'),
    run('ipfs gc --local --json'),
    run('ipfs gc', { isUnordered: true }),
    failing(run('ipfs gc --host $closedUrl')),
    run('ipfs gc pause --for 2h --reason upgrade'),
    failing(run('ipfs gc pause --for soon')),
    run('ipfs gc resume'),
    failing(run('ipfs gc resume --host $closedUrl'))
  ]
}

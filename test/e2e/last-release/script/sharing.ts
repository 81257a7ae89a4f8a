/** Names, takedowns, tokens, published pinsets and backups. */
import { type Chapter, failing, rest, rpc, run, start, stop, textAndJson } from '../steps.ts'

export const names: Chapter = {
  title: 'names',
  steps: [
    run('name import books site.key --sequence 7 --keep 3'),
    failing(run('name import other a.txt')),
    run('deploy site --name books --dry-run'),
    run("deploy site --name books -m 'first version' --domain books.example"),
    run('deploy next-site --name books --json'),
    run('deploy next-site --name books'),
    failing(run('deploy absent --name books')),
    failing(run('deploy site')),
    run('name set books $tree -m third'),
    failing(run('name set books nonsense')),
    ...textAndJson('name ls'),
    run('name ls --long'),
    failing(run('name ls --owner nobody')),
    ...textAndJson('name show books'),
    failing(run('name show absent')),
    ...textAndJson('name history books.example'),
    failing(run('name history absent')),
    run('name rollback books'),
    failing(run('name rollback books 99')),
    run('name edit books --ttl 10m --remove-domain books.example --keep 2'),
    failing(run('name edit books --ttl soon')),
    run('name export books exported.key'),
    failing(run('name export books exported.key')),

    rpc('name/publish?arg=/ipfs/$one&key=books'),
    failing(rpc('name/publish?arg=nonsense&key=books')),
    rpc('name/resolve?arg=books'),
    failing(rpc('name/resolve?arg=books&recursive=perhaps')),
    rpc('key/import?arg=own', { files: ['other.key'] }),
    failing(rpc('key/import?arg=books', { files: ['other.key'] })),
    rpc('key/gen?arg=generated', { saves: { generatedKey: /"Id":"(\w+)"/ } }),
    failing(rpc('key/gen?arg=books')),
    rpc('key/rm?arg=generated'),
    failing(rpc('key/rm?arg=books')),
    rpc('key/rename?arg=own&arg=renamed'),
    failing(rpc('key/rename?arg=renamed&arg=books')),
    rpc('key/ls'),
    failing(rpc('key/ls?ipns-base=nonsense')),
    rpc('key/list?l=true&encoding=text'),
    failing(rpc('key/list?l=perhaps')),

    run('name rm books --yes'),
    failing(run('name rm absent --yes')),
    run('name ls --removed'),
    run('name restore books'),
    failing(run('name restore absent')),
    run('name rm books --delete-key --yes'),
    run('name track /ipns/$kubo3Id --name tracked'),
    failing(run("name track 'not a name'")),
    run('name rm tracked --yes')
  ]
}

export const takedowns: Chapter = {
  title: 'takedowns',
  steps: [
    run('pin add $banned --name reported --wait=all'),
    run('deny add $banned --dry-run'),
    failing(run('deny add $banned --yes')),
    run("deny add $banned --reason 'case 1' --yes"),
    ...textAndJson('deny ls'),
    run('deny ls $banned'),
    failing(run('deny ls $one')),
    failing(run('pin add $banned')),
    failing(rpc('pin/add?arg=$banned')),
    failing(rest('POST', '/pins/$banned')),
    run('deny rm $banned'),
    failing(run('deny rm $banned'))
  ]
}

const secret = /^(\S+)$/m
const asAnn = { env: { FLOTILLA_TOKEN: '$annToken' } }
const bearer = (token: string) => ({ headers: { Authorization: `Bearer ${token}` } })

export const tokens: Chapter = {
  title: 'tokens',
  steps: [
    run('token add ann --prefix ann/ --max-pins 2 --max-bytes 1MB --max-copies 3', { saves: { annToken: secret } }),
    run('token add reader --may read --for 90d --json', { saves: { readerToken: /"token":"([^"]+)"/ } }),
    failing(run('token add ann')),
    failing(run('token add other --may everything')),
    run('pin add $one --name own --wait=all'),
    run('pin add $three --name private --wait=all'),
    run('pin add $one --name ann/one --meta of=ann --wait=all', asAnn),
    rpc('pin/add?arg=$two', bearer('$annToken')),
    failing(run('pin add $four --name ann/four', asAnn)),
    failing(rpc('add', { files: ['a.txt'], ...bearer('$annToken') })),
    ...textAndJson('pin ls', asAnn),
    rpc('pin/ls?type=recursive&names=true', bearer('$annToken')),
    run('status $one', asAnn),
    run('status $three --json', asAnn),
    failing(run('pin rm $three', asAnn)),
    failing(rpc('pin/rm?arg=$three', bearer('$annToken'))),
    failing(rpc('repo/gc', bearer('$annToken'))),
    failing(run('peers ls', asAnn)),
    failing(rpc('pin/add?arg=$four', bearer('$readerToken'))),
    failing(rest('POST', '/pins/$four', bearer('$readerToken'))),
    run('pin requests $one'),
    run('pin ls --owner ann'),
    run('pin rm $one --owner ann'),
    ...textAndJson('token ls'),
    failing(run('token ls', asAnn)),
    ...textAndJson('token show ann'),
    run('token show', asAnn),
    failing(run('token show absent')),
    run('token edit ann --max-pins unlimited'),
    failing(run('token edit absent --may read')),
    run('token rotate ann', { saves: { rotatedToken: secret } }),
    failing(run('token rotate absent')),
    failing(run('pin ls', asAnn)),
    failing(rpc('pin/ls', bearer('$annToken'))),
    run('pin rm $two', { env: { FLOTILLA_TOKEN: '$rotatedToken' } }),
    run('token rm ann --with-pins --yes'),
    run('token rm reader'),
    failing(run('token rm reader'))
  ]
}

const target = { masks: [[/(?<=in the target |"target_id":")[0-9a-f]{8}\b/g, '<target>']] } as const
const passphrase = '--passphrase-file passphrase'

export const backups: Chapter = {
  title: 'backups',
  steps: [
    run('pin add $one --name saved/one --meta a=1 --rmin 1 --rmax 2 --wait=all'),
    run('pin add $tree --name saved/tree --wait=all'),
    run(`backup create backup ${passphrase}`, target),
    run('pin rm $one'),
    run('pin add $two --wait=all'),
    run(`backup create backup ${passphrase} --max-drop 100% --json`, target),
    failing(run(`backup create a.txt ${passphrase}`)),
    ...textAndJson('backup ls backup'),
    run('backup ls backup latest'),
    run('backup ls backup $tree -r'),
    failing(run('backup ls absent')),
    ...textAndJson('backup diff backup'),
    failing(run('backup diff absent')),
    run('backup get backup $tree -o fetched', { writes: ['fetched/leaf'] }),
    failing(run('backup get backup $six -o fetched')),
    ...textAndJson('backup check backup --read-data'),
    failing(run('backup check absent')),
    run('pin rm $tree'),
    run(`backup restore backup ${passphrase} --dry-run`),
    run(`backup restore backup ${passphrase}`),
    run(`backup restore backup ${passphrase} --cid $one --json`),
    failing(run('backup restore absent')),
    run('backup erase backup $two --dry-run'),
    run('backup erase backup $two --yes'),
    failing(run('backup erase backup nonsense --yes')),
    run('backup prune backup --keep 1 --dry-run'),
    run('backup prune backup --keep 1 --yes'),
    failing(run('backup prune backup --keep some')),
    run('backup expect never'),
    failing(run('backup expect soon'))
  ]
}

export const followers: Chapter = {
  title: 'followers',
  steps: [
    run('pin add $one --name public/one --wait=all'),
    run('pin add $two --name private --wait=all'),
    run('publish archive --prefix public/ --names --address $gatewayUrl', { saves: { listKey: /(k51\w+)/, link: /(k51\S+)/ } }),
    failing(run("publish 'not a name'")),
    run('publish ls --json', { awaits: /"pins":1,.*"waiting":0,.*"alone":1/ }),
    run('publish ls'),
    failing(run('publish ls --host $closedUrl')),
    failing(run('follow --kubo $kubo3Url')),
    failing(run('follow $link --kubo $kubo3Url')),
    start('follow $link --space 1GB --name archive --kubo $kubo3Url', { name: 'the follower', readyText: 'The follower runs' }),
    run('follow ls --json', { awaits: /"pins":1/, masks: [[/("(?:\w+At|listValidUntil|sequence)"):\d+/g, '$1:"<time>"']] }),
    run('follow ls'),
    failing(run('follow ls --unknown')),
    stop('the follower'),
    ...['pause', 'resume', 'tidy', 'rm'].flatMap(verb => [run(`follow ${verb} archive`), failing(run(`follow ${verb} absent`))]),
    run('publish rm archive'),
    failing(run('publish rm archive'))
  ]
}

/** The pin commands, their shapes, words and codes. */
import { request } from '../../../support/http-bytes.ts'
import { type Case, type Content, nowhere } from '../case.ts'

export function pinCases({ small, smallV1, large, folder, node, blocks }: Content): readonly Case[] {
  const [a = '', b = '', c = '', d = '', e = ''] = blocks.slice(40)
  const lists = ['pin/ls', 'pin/ls?type=recursive&names=true', 'pin/ls?type=direct', 'pin/ls?stream=true&names=true&type=recursive'].map(
    path => inAnyOrder(call(path))
  )
  const listsAfter = (what: string): Case[] => lists.map(one => ({ ...one, title: `${one.title} after ${what}` }))
  return [
    ...listsAfter('the beginning'),
    call(`pin/ls?arg=${nowhere}`),
    call(`pin/rm?arg=${nowhere}`),
    call(`pin/add?arg=${a}`),
    call(`pin/add?arg=${a}&name=renamed`),
    call(`pin/ls?arg=${a}&names=true`),
    call(`pin/add?arg=${a}`),
    call(`pin/ls?arg=${a}&names=true`),
    call(`pin/add?arg=/ipfs/${b}`),
    call(`pin/ls?arg=/ipfs/${b}`),
    call(`pin/ls?arg=/ipfs/${b}&stream=true`),
    call(`pin/ls?arg=${b}&quiet=true`),
    call(`pin/ls?arg=${b}&encoding=text`),
    call(`pin/ls?arg=${b}&encoding=text&quiet=true`),
    call(`pin/ls?arg=${a}&arg=${b}`),
    call(`pin/ls?arg=${a}&arg=${nowhere}`),
    call(`pin/ls?arg=nonsense`),
    call('pin/ls?type=nope'),
    call(`pin/ls?type=nope&name=${'n'.repeat(256)}`),
    call(`pin/ls?name=${'é'.repeat(127)}`),
    ...(['1.0', '1.1'] as const).map(
      (version): Case => ({
        title: `HTTP/${version} to a streamed pin/ls that fails half-way`,
        covers: ['HTTP/1.0', 'error in a trailer'],
        steps: [request(`POST /api/v0/pin/ls?stream=true&arg=${a}&arg=${nowhere}`, { version })]
      })
    ),
    call(`pin/add?arg=${c}&progress=true&name=with+progress`),
    call(`pin/add?arg=${large}&progress=true`),
    call(`pin/add?arg=${folder}&name=${encodeURIComponent('a <folder> & more')}`),
    call(`pin/ls?arg=${folder}&names=true&stream=true`, ['JSON escapes']),
    call(`pin/ls?type=recursive&name=${encodeURIComponent('<folder>')}`),
    call(`pin/ls?type=recursive&name=FOLDER`),
    inAnyOrder(call('pin/ls?type=indirect')),
    inAnyOrder(call('pin/ls?type=indirect&stream=true')),
    call(`pin/add?arg=/ipfs/${folder}/a`),
    call(`pin/add?arg=/ipfs/${folder}/nope`),
    call(`pin/add?arg=/ipfs/${folder}/inner/c&recursive=false`),
    call(`pin/ls?arg=/ipfs/${folder}/inner/c`),
    call(`pin/ls?arg=/ipfs/${folder}/inner`),
    call(`pin/rm?arg=/ipfs/${folder}/inner`),
    call(`pin/add?arg=${d}&recursive=false&name=direct`),
    call(`pin/ls?arg=${d}&names=true`),
    call(`pin/ls?arg=${d}&type=recursive`),
    call(`pin/ls?arg=${d}&type=indirect`),
    call(`pin/rm?arg=${d}&recursive=false`),
    call(`pin/add?arg=${d}&recursive=false`),
    call(`pin/add?arg=${d}`),
    call(`pin/add?arg=${d}&recursive=false`),
    call(`pin/rm?arg=${d}&recursive=false`),
    call(`pin/rm?arg=${d}`),
    call(`pin/rm?arg=${d}`),
    call(`pin/add?arg=${small}&arg=${smallV1}`),
    call(`pin/ls?arg=${smallV1}`),
    call(`pin/ls?arg=${small}&cid-base=base32`),
    call(`pin/add?arg=${smallV1}&cid-base=base36`),
    call(`pin/add?arg=${small}&cid-base=base32`),
    call(`pin/rm?arg=${small}&arg=${nowhere}&arg=${smallV1}`),
    call(`pin/ls?arg=${small}`),
    call(`pin/ls?arg=${smallV1}`),
    call(`pin/rm?arg=${smallV1}`),
    call(`pin/add?arg=${node}`),
    call(`pin/add?arg=${node}&encoding=text`),
    call(`pin/rm?arg=${node}&encoding=text`),
    call(`pin/add?arg=${e}&encoding=xml`),
    call(`pin/add?arg=${a}&encoding=nope`),
    call('pin/add?arg=nonsense'),
    call('pin/add?arg='),
    call('pin/add?arg=%2Fipfs%2F'),
    call('pin/add?arg=/ipns/nonsense'),
    call('pin/add?arg=nonsense&encoding=text'),
    call('pin/add?arg=%3Ca%3E%26b'),
    { ...call(`pin/add?arg=ipfs://${a}`), since: '0.43.0' },
    call(`pin/add?arg=${a}&arg=nonsense`),
    call(`pin/add?arg=${a}&name=${'n'.repeat(255)}`),
    call(`pin/add?arg=${a}&name=${'n'.repeat(256)}`),
    call(`pin/add?arg=${a}&fast-provide-dag=true&fast-provide-wait=true`),
    { ...call(`pin/add?arg=${a}&fast-provide-wait=soon`), since: '0.41.0' },
    call(`pin/add?arg=${nowhere}&offline=true`),
    ...listsAfter('many pins'),
    call(`pin/update?arg=${nowhere}&arg=${a}`),
    call(`pin/update?arg=${a}&arg=${b}`),
    call(`pin/update?arg=${c}&arg=${d}`),
    call(`pin/ls?arg=${d}&names=true`),
    call(`pin/ls?arg=${c}`),
    call(`pin/update?arg=${d}&arg=${c}&unpin=false`),
    call(`pin/ls?arg=${c}&names=true`),
    call(`pin/update?arg=${d}&arg=${d}`),
    call(`pin/update?arg=${d}&arg=${d}&fast-provide-root=true&fast-provide-wait=true`),
    call(`pin/update?arg=${d}&arg=${node}&encoding=text`),
    call(`pin/update?arg=nonsense&arg=${node}`),
    call('pin/verify'),
    call('pin/verify?verbose=true'),
    call('pin/verify/ignored?verbose=true&cid-base=base36'),
    call('pin/verify?verbose=true&encoding=text'),
    call('pin/verify?verbose=true&q=true'),
    call(`pin/rm?arg=${folder}`),
    call(`pin/rm?arg=${large}&arg=${a}`),
    ...listsAfter('some were removed'),
    call('pin/remote/service/ls'),
    call('pin/remote/service/add?arg=one&arg=http://127.0.0.1:1&arg=key'),
    call('pin/remote/service/ls'),
    call('pin/remote/ls?service=one'),
    call(`pin/remote/add?service=one&arg=${a}`),
    call('pin/remote/rm?service=one&name=x'),
    call('pin/remote/service/rm?arg=one'),
    call('pin/remote/ls?service=one')
  ].map((one): Case => (one.title.startsWith('pin/verify') ? inAnyOrder(one) : one))
}

function inAnyOrder(one: Case): Case {
  return { ...one, varies: ['lines'] }
}

/** The proxy may answer these before it has rolled their pins back, so no other case can follow them. */
export function timedOutPinCases(incomplete: string): readonly Case[] {
  return [
    call(`pin/add?arg=${nowhere}&timeout=1s`),
    call(`pin/add?arg=${incomplete}&timeout=1s`),
    // The time is enough for a line with the final counts, also on a machine that stalls.
    { ...call(`pin/add?arg=${incomplete}&timeout=13s&progress=true`), varies: ['progress'] }
  ]
}

function call(path: string, covers: readonly string[] = []): Case {
  return {
    title: path.replace(/\b(Qm|baf)\w{20,}/g, cid => `<${cid.slice(-4)}>`),
    covers: [`command ${/^[a-z]+\/[a-z]+/.exec(path)?.[0] ?? ''}`, ...covers],
    steps: [request(`POST /api/v0/${path}`)]
  }
}

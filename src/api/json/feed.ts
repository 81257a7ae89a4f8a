/** The lines of the change feed, and its options as a query string. Pins, copies and peers have the same JSON as in other responses. */
import type { z } from 'zod'
import type {
  Change,
  CopyItem,
  EventItem,
  FeedOptions,
  FeedPage,
  MissingNews,
  PeersItem,
  PinItem,
  ProblemsItem,
  ResetItem
} from '../feed.ts'
import { type Codec, type Described, type Field, field, type Json, object, objectOf, optional } from './fields.ts'
import { eventJson } from './monitoring.ts'
import { queryOf } from './options.ts'
import { peerHealthJson } from './overview.ts'
import { peerStatusJson, pinJson } from './pins.ts'
import { choice, cid, list, nullable, peerId, text, texts } from './values.ts'

const listNames = ['pins', 'copies'] as const
const knownLists: Codec<ResetItem['lists']> = {
  ...list(choice(listNames, 'pins')),
  read: (json, name) => listNames.filter(list => texts.read(json, name).includes(list))
}

export const changeJsonByKind = {
  pin: object<PinItem>({
    kind: kind('pin'),
    cid: field('cid', cid),
    name: field('name', text),
    formerNames: optional('former_names', texts),
    pin: field('pin', nullable(pinJson))
  }),
  copy: object<CopyItem>({
    kind: kind('copy'),
    cid: field('cid', cid),
    name: field('name', text),
    peer: field('peer', peerId),
    copy: field('copy', peerStatusJson)
  }),
  peers: object<PeersItem>({
    kind: kind('peers'),
    peers: field('peers', list(peerHealthJson))
  }),
  problems: object<ProblemsItem>({
    kind: kind('problems'),
    problems: field('problems', { ...texts, schema: ({ z }) => z.array(z.unknown()) })
  }),
  event: object<EventItem>({ kind: kind('event'), event: field('event', eventJson) }),
  reset: object<ResetItem>({
    kind: kind('reset'),
    lists: field('lists', knownLists),
    peer: field('peer', nullable(peerId)),
    reason: field('reason', text)
  })
} satisfies Record<Change['kind'], unknown>

export const missingJson: Codec<MissingNews> = {
  ...object<MissingNews>({
    kind: field('kind', choice(['pin', 'copy'], 'copy')),
    peer: field('peer', peerId),
    peerName: field('peername', text),
    reason: field('reason', text)
  }),
  // On the wire, `peername` comes last.
  write: ({ peerName, ...missing }) => ({ ...missing, peername: peerName })
}

/** The last line of a page. */
export const cursorLineJson = object<{ readonly kind: 'place' } & Omit<FeedPage, 'items'>>({
  kind: kind('place'),
  place: field('place', text),
  missing: field('missing', list(missingJson))
})

/** The last line of a feed that the peer ends. */
export const endLineJson = object<{ readonly kind: 'end'; readonly reason: string }>({ kind: kind('end'), reason: field('reason', text) })

export const feedLineJson: Described = {
  schema(tools) {
    const lines = [...Object.values(changeJsonByKind), cursorLineJson, endLineJson].map(({ schema }) => schema(tools))
    const union = tools.z.discriminatedUnion('kind', lines as [z.ZodObject]) // each is the schema of an object
    return union.meta({ id: 'Change', description: 'A change, or a control line of the feed.' })
  }
}

export function changeToJson(change: Change): Json {
  return changeJsonByKind[change.kind].write(change as never) // the codec was chosen by the kind
}

/** Groups the lines of a feed into pages. Kinds that only newer peers know are skipped. @throws ClusterError `invalid` */
export async function* pagesFromJson(lines: AsyncIterable<unknown>): AsyncGenerator<FeedPage, void, undefined> {
  let items: Change[] = []
  for await (const line of lines) {
    const { kind } = objectOf(line, 'change')
    if (kind === 'place') {
      const { place, missing } = cursorLineJson.read(line, 'change')
      yield { items, place, missing }
      items = []
    } else if (Object.hasOwn(changeJsonByKind, String(kind))) items.push(changeJsonByKind[kind as Change['kind']].read(line, 'change'))
  }
}

/** `proxy/rest/routes/feed.ts` reads it. */
export function writeFeedOptions({ kinds, cids, search, since }: Omit<FeedOptions, 'signal'>): URLSearchParams {
  return queryOf({ kinds, cids, search, since })
}

function kind<const Kind extends string>(value: Kind): Field<Kind> {
  return { name: 'kind', read: () => value, write: () => value, schema: ({ z }) => z.literal(value) }
}

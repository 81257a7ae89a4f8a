/**
 * The change feed of `ClusterApi.feed`. Each item carries the full current value and not a delta, so duplicates are harmless, and a reader
 * that reconnects gets only the latest value.
 */

import type { z } from 'zod'
import type { Abortable } from '../runtime/lifetime.ts'
import type { Cid, ClusterEvent, Overview, PeerHealth, PeerId, PeerStatus, Pin } from '../types.ts'
import type { Scoped } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields } from './descriptions.ts'
import { type Codec, type Described, type Field, field, type Json, object, objectOf, optional } from './json/fields.ts'
import { eventJson } from './json/monitoring.ts'
import { queryOf } from './json/options.ts'
import { peerHealthJson } from './json/overview.ts'
import { peerStatusJson, pinJson } from './json/pins.ts'
import { choice, cid, list, nullable, peerId, text, texts } from './json/values.ts'

export const changeKinds = ['pin', 'copy', 'peers', 'problems', 'event'] as const
export type ChangeKind = (typeof changeKinds)[number]

/** A pin was added, changed or removed. */
export interface PinItem {
  readonly kind: 'pin'
  readonly cid: Cid
  /** The name of the pin; the last one if it was removed. */
  readonly name: string
  /** Names that the pin had shortly before. Absent if it had no others. */
  readonly formerNames?: readonly string[]
  /** `null`: the pin was removed. */
  readonly pin: Pin | null
}

/** The status or the progress of a pin on one peer. */
export interface CopyItem {
  readonly kind: 'copy'
  readonly cid: Cid
  /** The name of the pin; the last one if it was removed. */
  readonly name: string
  readonly peer: PeerId
  /** As in {@link PinStatus.peers}, but without the addresses of the Kubo. */
  readonly copy: PeerStatus
}

/** All members. Sent when one joins, leaves, becomes unreachable, returns or gets another duty; for other fields at most every 10 s. */
export interface PeersItem {
  readonly kind: 'peers'
  readonly peers: readonly PeerHealth[]
}

/** All current problems. Sent when one begins or ends, and at most every 10 s if only their texts change. */
export interface ProblemsItem {
  readonly kind: 'problems'
  readonly problems: Overview['problems']
}

export interface EventItem {
  readonly kind: 'event'
  readonly event: ClusterEvent
}

/**
 * The reader may have missed changes, and has to read these lists again. All later changes come through the feed. This is also the first
 * item of a new feed.
 */
export interface ResetItem {
  readonly kind: 'reset'
  readonly lists: readonly ('pins' | 'copies')[]
  /** Only the copies on this peer; `null`: everything. */
  readonly peer: PeerId | null
  readonly reason: string
}

export type Change = PinItem | CopyItem | PeersItem | ProblemsItem | EventItem | ResetItem

/** A gap in the feed: changes of this kind are currently not reported. */
export interface MissingNews {
  readonly kind: 'pin' | 'copy'
  /** The peer that does not report them. */
  readonly peer: PeerId
  readonly peerName: string
  readonly reason: string
}

/** A batch of changes. If nothing changes, an empty page is sent every few seconds as a heartbeat. */
export interface FeedPage {
  readonly items: readonly Change[]
  /** The cursor that resumes after this page, also on another peer. Pass it as `since`. */
  readonly place: string
  readonly missing: readonly MissingNews[]
}

/** Selects changes. Resets are never left out if they concern a selected kind. */
export interface FeedFilter {
  readonly kinds?: readonly ChangeKind[] | undefined
  /** Only these pins and their copies. */
  readonly cids?: readonly Cid[] | undefined
  /** Only pins with this substring in their name, and their copies. Case-insensitive. */
  readonly search?: string | undefined
}

export interface FeedOptions extends FeedFilter, Abortable {
  /** {@link FeedPage.place} of the last page that the reader got, or the index of an export. Default: from now on. */
  readonly since?: string | undefined
}

export interface FeedApi {
  /**
   * The change feed, until the caller stops reading. A reader can resume after its last page, also on another peer. Delivery is at least
   * once: where the peer cannot guarantee that, an item of the kind `reset` says which lists to read again.
   * @throws ClusterError `not_ready`, also later if this peer cannot continue
   */
  feed(options?: FeedOptions & Scoped): AsyncIterable<FeedPage>
}

// ---- JSON ----

const listNames = ['pins', 'copies'] as const
const knownLists: Codec<ResetItem['lists']> = {
  ...list(choice(listNames, 'pins')),
  read: (json, name) => listNames.filter(list => texts.read(json, name).includes(list))
}

const changeJsonByKind = {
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
describeFields(changeJsonByKind.pin, { former_names: 'other names that the pin had lately', pin: '`null`: the pin was removed' })
describeFields(changeJsonByKind.peers, { peers: 'all members, as in `GET /health/overview`' })
describeFields(changeJsonByKind.problems, { problems: 'all present problems, as in `GET /health/overview`' })
describeFields(changeJsonByKind.reset, { lists: 'read these again', peer: 'only the copies on this peer' })

const missingJson: Codec<MissingNews> = {
  ...object<MissingNews>({
    kind: field('kind', choice(['pin', 'copy'], 'copy')),
    peer: field('peer', peerId),
    peerName: field('peername', text),
    reason: field('reason', text)
  }),
  // On the wire, `peername` comes last.
  write: ({ peerName, ...missing }) => ({ ...missing, peername: peerName })
}
component(missingJson, 'MissingNews')

/** The last line of a page. */
export const cursorLineJson = object<{ readonly kind: 'place' } & Omit<FeedPage, 'items'>>({
  kind: kind('place'),
  place: field('place', text),
  missing: field('missing', list(missingJson))
})
describeFields(cursorLineJson, { place: 'the feed goes on from here with `since`', missing: 'what the feed cannot report at present' })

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

// ---- calls ----

export const feedCalls: Declarations<FeedApi> = {
  feed: { route: null, optionsAt: 0, right: 'read', customers: 'filtered', isEndless: true }
}

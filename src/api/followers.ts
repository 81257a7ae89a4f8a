/**
 * Published pinsets: lists of pins that the cluster signs, so that anyone can hold copies. The link that a follower enters has the IPNS
 * name of the list and addresses of the publisher: `k51…@archive.example:9098,https://other.example`.
 */

import { invalid, tryParse } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { withoutLogin } from '../secret.ts'
import { parseCid } from '../text/codec.ts'
import { soleNameOf } from '../text/ipfs-path.ts'
import type { Cid } from '../types.ts'
import type { Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields, doc, serverOnly } from './descriptions.ts'
import { type Codec, converted, field, object, objectOf, optional } from './json/fields.ts'
import { cid, count, flag, list, number, orEmpty, parsed, text, textList, textMap, time } from './json/values.ts'
import * as param from './params.ts'

export interface PublishOptions {
  /** Only pins whose names begin with it. Default: all pins but those of customers. */
  readonly prefix?: string | undefined
  /** Only pins with these metadata. */
  readonly metadata?: Readonly<Record<string, string>> | undefined
  /** Whether the requests of customers count. Default: only with a prefix, or if the list has had those of all owners. */
  readonly withCustomers?: boolean | undefined
  /** Whether the list has the names of the pins. Default: it does not, because old lists stay readable for ever. */
  readonly hasNames?: boolean | undefined
  /** Where followers reach the gateway ports of the cluster, such as `https://archive.example`. Default: from the addresses of the peers. */
  readonly addresses?: readonly string[] | undefined
}

/** A published pinset. Times are Unix milliseconds. */
export interface Publication {
  readonly name: string
  /** What a follower passes to `flotilla follow`. */
  readonly link: string
  readonly prefix: string
  readonly metadata: Readonly<Record<string, string>>
  /** Whether the requests of customers count. Absent from a peer of 0.8.0, where they do. */
  readonly withCustomers?: boolean
  readonly hasNames: boolean
  readonly createdAt: number
  readonly createdBy: string
  /** When the current list was signed; `null`: there is none yet. */
  readonly publishedAt: number | null
  /** Pins in the current list. */
  readonly pins: number
  /** Bytes of these pins. */
  readonly bytes: number
  /** Pins that are not in the list yet, because their sizes are not known. */
  readonly waiting: number
  /** Why the list cannot be rebuilt at the moment. Empty if it can. */
  readonly error: string
  /** Progress of a full rebuild of the list. */
  readonly progress?: { readonly done: number; readonly pins: number } | null
  /** Copies that followers hold, as far as the answering peer knows. */
  readonly copies: OutsideCopies
}

/** Copies that followers hold. They count only while the follower passes random block checks. */
export interface OutsideCopies {
  /** Followers that reported recently, including those that have not passed a check yet. */
  readonly followers: number
  /** Followers whose copies count. */
  readonly proven: number
  /** Followers whose copies do not count now, because they have not reported for an hour. */
  readonly silent: number
  /** Followers that failed a block check. */
  readonly failed: number
  /** Space that the followers claim to offer, in bytes. */
  readonly space: number
  /** The lowest number of copies of any pin. */
  readonly least: number
  /** Pins of which no follower has a copy: they are in this cluster alone. */
  readonly alone: number
  /** The first few of these. */
  readonly aloneNamed: readonly string[]
  /** When the latest report came, in Unix milliseconds; `null`: there was none since this peer started. */
  readonly reportedAt: number | null
  /** The answering peer has just started, so the counts may be incomplete: more followers may report within 80 seconds. */
  readonly isSettling?: boolean
}

/** Copies of one pin that followers hold. */
export interface CopiesOutside {
  readonly copies: number
  /** When the latest report of a follower came, in Unix milliseconds. */
  readonly reportedAt: number | null
}

export interface Link {
  /** The IPNS name of the list. */
  readonly ipns: string
  /** URLs without a slash at the end. */
  readonly addresses: readonly string[]
}

/** An Ed25519 key as an IPNS name: 62 digits of base 36. */
const ipnsName = /^k51[0-9a-z]{59}$/
export const linkAddressesMax = 16
/** The path that followers call, on the gateway port. */
export const followersPath = '/followers/v1'

export function isIpnsName(text: string): boolean {
  return ipnsName.test(text)
}

export function linkText({ ipns, addresses }: Link): string {
  return addresses.length === 0 ? ipns : `${ipns}@${addresses.map(address => address.replace(/^http:\/\//, '')).join()}`
}

/** @returns `undefined` if the text has no IPNS name, and so may be a domain @throws ClusterError `invalid` for a wrong address */
export function linkIn(text: string): Link | undefined {
  const [name = '', list = '', ...more] = text.trim().split('@')
  const ipns = soleNameOf(name) ?? name
  if (!isIpnsName(ipns) || more.length > 0) return undefined
  const given = list.split(',').filter(address => address !== '')
  if (given.length > linkAddressesMax) throw invalid(`a link has at most ${linkAddressesMax} addresses`)
  return { ipns, addresses: given.map(publisherAddress) }
}

/** An address of a publisher as people type it, as a URL. @throws ClusterError `invalid` */
export function publisherAddress(text: string): string {
  const hasScheme = /^https?:\/\//i.test(text)
  const url = URL.parse(hasScheme ? text : `http://${text}`)
  if (
    url === null ||
    // The first segment of a multiaddress, or another scheme, would be parsed as a host name.
    (!hasScheme && /^\/|:\/|^https?\//i.test(text)) ||
    url.hostname === '' ||
    url.username !== '' ||
    url.search !== '' ||
    url.hash !== '' ||
    /[\s,@]/.test(text) ||
    text.length > 300
  )
    throw invalid(
      `"${withoutLogin(text).slice(0, 120)}" is no address of a publisher: expected text like archive.example:9098 or https://archive.example${text.includes('@') ? ', without a login' : ''}`
    )
  return `${url.origin}${url.pathname.replace(/\/+$/, '')}`
}

/** The name must be usable as a command-line argument and as a file name. @throws ClusterError `invalid` */
export function requirePublicationName(name: string): void {
  if (!/^[\w][\w.-]{0,63}$/.test(name))
    throw invalid(
      `a published pinset cannot have the name "${name.slice(0, 120)}": expected 1 to 64 letters, digits, "_", dots and hyphens, beginning with one of the first three`
    )
}

export interface FollowersApi {
  /**
   * Publishes pins as a list that the cluster signs, so that anyone can hold copies. Publishing an existing name replaces its options and
   * keeps its link. The first list is ready once the sizes of all pins have been looked up, usually within seconds.
   * @throws ClusterError `refused` if no peer has a port for followers;
   * `invalid`, `no_leader`, `not_ready`
   */
  publish(name: string, options?: PublishOptions & Signed): Promise<Publication>

  /** All published pinsets by name, with what their followers hold. @throws ClusterError `not_ready` */
  publications(options?: Abortable): Promise<readonly Publication[]>

  /**
   * Stops publishing a pinset. The pins stay, also at followers.
   * @throws ClusterError `refused` if there is none; `no_leader`, `not_ready`
   */
  unpublish(name: string, options?: Signed): Promise<void>

  /** Copies of a pin that followers hold. `null` if the pin is in no published list. */
  outsideCopies(cid: Cid, options?: Abortable): Promise<CopiesOutside | null>

  /**
   * Handles a message from a follower of a published list. Not available in the REST API: followers call the gateway port.
   * @throws ClusterError `invalid`; `refused` if the list is not published here
   */
  answerFollower(message: Uint8Array, options?: Abortable): Promise<Uint8Array>
}

// ---- JSON ----

const flagOrMissing: Codec<boolean | undefined> = { ...flag, write: isSet => isSet ?? false }

const followerCopiesJson = object<OutsideCopies>({
  followers: field('followers', count),
  proven: field('proven', count),
  silent: field('silent', count),
  failed: field('failed', count),
  space: field('space', number),
  least: field('least', count),
  alone: field('alone', count),
  aloneNamed: field('alone_named', textList(parsed<string>(parseCid, cid.schema))),
  reportedAt: field('reported', orEmpty(time)),
  isSettling: field('settling', flagOrMissing)
})
describeFields(followerCopiesJson, {
  followers: 'followers that reported in the last three days',
  proven: 'those that have recently passed a random block check: only their copies count',
  silent: 'others that had passed it, but have not reported for an hour: their copies do not count',
  failed: 'those that failed it',
  space: 'total bytes that they claim to donate',
  least: 'copies of the pin with the fewest',
  alone: 'pins of which no follower has a copy',
  alone_named: 'the first few of these',
  reported: 'when the latest report came; empty: none came since the answering peer started',
  settling: 'whether the answering peer has just started, so that more followers may report within 80 seconds'
})

const progressJson = object<{ done: number; pins: number }>({ done: field('done', count), pins: field('pins', count) })

export const publicationJson = object<Publication>({
  name: field('name', text),
  link: field('link', text),
  prefix: field('prefix', text),
  metadata: field('metadata', textMap),
  withCustomers: optional('customers', flag),
  hasNames: field('names', flag),
  createdAt: field('created', time),
  createdBy: field('created_by', text),
  publishedAt: field('published', orEmpty(time)),
  pins: field('pins', count),
  bytes: field('bytes', number),
  waiting: field('waiting', count),
  error: field('error', text),
  progress: optional('progress', progressJson),
  copies: field('copies', followerCopiesJson)
})
component(publicationJson, 'Publication', 'A published pinset.', {
  link: 'what a follower types: `flotilla follow LINK`',
  prefix: 'the beginning of the names of its pins; empty: all pins',
  metadata: 'metadata that its pins have',
  customers: 'whether the requests of customers count',
  names: 'whether the list has the names of the pins',
  created_by: 'the user or the token that published it',
  published: 'when the present list was signed; empty: there is none yet',
  pins: 'pins in the present list',
  waiting: 'pins that are left out until their sizes are known',
  error: 'why the list cannot be renewed now; empty: it can',
  progress: 'pins processed so far, while the whole list is built',
  copies: 'copies that followers hold, as far as the answering peer knows'
})

/** `null`: the pin is in no published list. */
const outsideCopiesJson = converted(
  object<CopiesOutside & { isListed: boolean }>({
    isListed: field('listed', flag),
    copies: field('copies', count),
    reportedAt: field('reported', orEmpty(time))
  }),
  {
    read: ({ isListed, ...copies }) => (isListed ? copies : null),
    write: copies => ({ isListed: copies !== null, copies: 0, reportedAt: null, ...copies })
  }
)
component(outsideCopiesJson, 'OutsideCopies', 'Copies of a pin that followers hold.', {
  listed: 'whether the pin is in a published list',
  copies: 'followers that hold it, and have recently passed a random block check',
  reported: 'when the latest report of a follower came; empty: none came since the answering peer started'
})

/** Parses the query option `metadata`. @throws ClusterError `invalid` */
const metadataIn = serverOnly((text: string): Readonly<Record<string, string>> => {
  const value = tryParse(() => objectOf(JSON.parse(text), 'metadata'))
  if (value && Object.values(value).every(each => typeof each === 'string')) return value as Readonly<Record<string, string>>
  throw invalid('expected a JSON object with texts, such as {"owner":"ann"}')
})

// ---- calls ----

const publicationName = param.path('name', String)
const metadataFormat: param.TextFormat<Publication['metadata']> = {
  read: metadataIn,
  write: metadata => metadata && JSON.stringify(metadata)
}

export const followersCalls: Declarations<FollowersApi> = {
  publications: {
    route: 'GET /publications',
    doc: doc('lists the published pinsets, and what their followers hold', { id: 'publications' }),
    right: 'read',
    customers: 'refused',
    returns: list(publicationJson)
  },
  publish: {
    route: 'POST /publications/:name',
    doc: doc('publishes pins, so that followers can hold copies', {
      id: 'publish',
      errors: { 409: 'no peer has a port for followers' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [publicationName],
    options: {
      prefix: param.text('prefix', doc('publishes only pins whose names begin with it', { absent: 'all pins but those of customers' })),
      metadata: param.query(
        'metadata',
        metadataFormat,
        doc('publishes only pins with these metadata, a JSON object with texts', { absent: 'all pins' })
      ),
      withCustomers: param.flag(
        'customers',
        doc('whether the requests of customers count', { absent: 'only with a prefix, or if the list has had those of all owners' })
      ),
      hasNames: param.flag(
        'names',
        doc('whether the list has the names of the pins; old lists stay readable for ever', { absent: '`false`' })
      ),
      addresses: param.list(
        'addresses',
        String,
        doc('where followers reach the gateway ports of the cluster, such as `https://archive.example`', {
          absent: 'the addresses of the peers with an open gateway port'
        })
      )
    },
    returns: publicationJson
  },
  unpublish: {
    route: 'DELETE /publications/:name',
    doc: doc('ends a published pinset; all pins stay', { id: 'unpublish', errors: { 409: 'no such pinset is published' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [publicationName]
  },
  outsideCopies: {
    route: 'GET /publications/copies/:cid',
    doc: doc('shows how many followers hold a pin', { id: 'outside_copies' }),
    right: 'read',
    customers: 'refused',
    args: [param.path('cid', parseCid)],
    returns: outsideCopiesJson
  },
  answerFollower: { route: null, optionsAt: 1, right: 'administer', customers: 'refused' }
}

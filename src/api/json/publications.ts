/** Published pinsets as JSON of the REST API. */
import { invalid, tryParse } from '../../errors.ts'
import { parseCid } from '../../text/codec.ts'
import type { CopiesOutside, OutsideCopies, Publication } from '../followers.ts'
import { type Codec, converted, field, object, objectOf, optional } from './fields.ts'
import { cid, count, flag, number, orEmpty, parsed, text, textList, textMap, time } from './values.ts'

const flagOrMissing: Codec<boolean | undefined> = { ...flag, write: isSet => isSet ?? false }

export const followerCopiesJson = object<OutsideCopies>({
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

const progressJson = object<{ done: number; pins: number }>({ done: field('done', count), pins: field('pins', count) })

export const publicationJson = object<Publication>({
  name: field('name', text),
  link: field('link', text),
  prefix: field('prefix', text),
  metadata: field('metadata', textMap),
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

/** `null`: the pin is in no published list. */
export const outsideCopiesJson = converted(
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

/** Parses the query option `metadata`. @throws ClusterError `invalid` */
export function metadataIn(text: string): Readonly<Record<string, string>> {
  const value = tryParse(() => objectOf(JSON.parse(text), 'metadata'))
  if (value && Object.values(value).every(each => typeof each === 'string')) return value as Readonly<Record<string, string>>
  throw invalid('expected a JSON object with texts, such as {"owner":"ann"}')
}

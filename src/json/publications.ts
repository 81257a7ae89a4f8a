/** Published pinsets as JSON of the REST API, and their options as a query string. */
import { invalid } from '../errors.ts'
import type { CopiesOutside, Publication, PublishOptions } from '../publications.ts'
import { parseCid } from '../text/codec.ts'
import { formatTime } from '../text/time.ts'
import { asItIs, flagField, instantOf, listField, numberField, objectOf, parsedField, textField, textsField } from './fields.ts'
import type { Described } from './schemas/made.ts'
import type { outsideCopiesJson, publicationJson } from './schemas/publications.ts'

export function publicationToJson(publication: Publication): Described<typeof publicationJson> {
  const { copies } = publication
  return {
    name: publication.name,
    link: publication.link,
    prefix: publication.prefix,
    metadata: publication.metadata,
    names: publication.hasNames,
    created: formatTime(publication.createdAt),
    created_by: publication.createdBy,
    published: timeText(publication.publishedAt),
    pins: publication.pins,
    bytes: publication.bytes,
    waiting: publication.waiting,
    error: publication.error,
    ...(publication.progress && { progress: publication.progress }),
    copies: {
      followers: copies.followers,
      proven: copies.proven,
      silent: copies.silent,
      failed: copies.failed,
      space: copies.space,
      least: copies.least,
      alone: copies.alone,
      alone_named: copies.aloneNamed,
      reported: timeText(copies.reportedAt),
      settling: copies.isSettling ?? false
    }
  }
}

/** @throws ClusterError `invalid` */
export function publicationFromJson(json: unknown): Publication {
  const from = objectOf(json, 'published pinset')
  const copies = objectOf(from.copies ?? {}, 'copies')
  const progress = from.progress === undefined ? undefined : objectOf(from.progress, 'progress')
  return {
    name: textField(from, 'name'),
    link: textField(from, 'link'),
    prefix: textField(from, 'prefix'),
    metadata: textsField(from, 'metadata'),
    hasNames: flagField(from, 'names'),
    createdAt: parsedField(from, 'created', instantOf) ?? 0,
    createdBy: textField(from, 'created_by'),
    publishedAt: parsedField(from, 'published', instantOf),
    pins: numberField(from, 'pins'),
    bytes: numberField(from, 'bytes'),
    waiting: numberField(from, 'waiting'),
    error: textField(from, 'error'),
    ...(progress && { progress: { done: numberField(progress, 'done'), pins: numberField(progress, 'pins') } }),
    copies: {
      followers: numberField(copies, 'followers'),
      proven: numberField(copies, 'proven'),
      silent: numberField(copies, 'silent'),
      failed: numberField(copies, 'failed'),
      space: numberField(copies, 'space'),
      least: numberField(copies, 'least'),
      alone: numberField(copies, 'alone'),
      aloneNamed: listField(copies, 'alone_named', parseCid),
      reportedAt: parsedField(copies, 'reported', instantOf),
      isSettling: flagField(copies, 'settling')
    }
  }
}

/** @param copies `null`: the pin is in no published list */
export function outsideCopiesToJson(copies: CopiesOutside | null): Described<typeof outsideCopiesJson> {
  return { listed: copies !== null, copies: copies?.copies ?? 0, reported: timeText(copies?.reportedAt ?? null) }
}

/** @throws ClusterError `invalid` */
export function outsideCopiesFromJson(json: unknown): CopiesOutside | null {
  const from = objectOf(json, 'copies')
  return flagField(from, 'listed') ? { copies: numberField(from, 'copies'), reportedAt: parsedField(from, 'reported', instantOf) } : null
}

export function writePublishOptions({ prefix, metadata, hasNames, addresses }: PublishOptions): URLSearchParams {
  const query = new URLSearchParams()
  if (prefix !== undefined) query.set('prefix', prefix)
  if (metadata !== undefined) query.set('metadata', JSON.stringify(metadata))
  if (hasNames !== undefined) query.set('names', String(hasNames))
  if (addresses !== undefined) query.set('addresses', addresses.map(asItIs).join())
  return query
}

/** @throws ClusterError `invalid` */
export function metadataIn(text: string): Readonly<Record<string, string>> {
  try {
    const value = objectOf(JSON.parse(text), 'metadata')
    if (Object.values(value).every(each => typeof each === 'string')) return value as Readonly<Record<string, string>>
  } catch {
    // The sentence below names what was expected.
  }
  throw invalid('expected a JSON object with texts, such as {"owner":"ann"}')
}

function timeText(ms: number | null): string {
  return ms === null ? '' : formatTime(ms)
}

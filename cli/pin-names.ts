/**
 * Reads a name in the place of a CID. The pins with one name are its versions, in the order in which they were added: `letters` is the
 * newest, and `letters@1` the oldest. A CID is never taken for a name, and a pin that is named `letters@1` comes before that version.
 */
import type { ClusterApi } from '../src/api/cluster-api.ts'
import { invalid, refused, tryParse } from '../src/errors.ts'
import { counted } from '../src/text/counted.ts'
import { parsePath } from '../src/text/ipfs-path.ts'
import { typedCid, typedTarget } from '../src/text/typed-cid.ts'
import type { Cid, IpfsPath, Pin, PinFilter } from '../src/types.ts'
import { formatUtc, shellWord } from './output.ts'

export type Version = Pick<Pin, 'cid' | 'timestamp' | 'matched'>

export interface NamedPins {
  allocations(filter: Pick<PinFilter, 'order' | 'limit'> & { readonly name: string }): AsyncIterable<Version> | Iterable<Version>
}

export interface Content {
  readonly root: Cid
  /** The names below the root. */
  readonly segments: readonly string[]
  /** The name that has led to the root. */
  readonly name?: string
  /** The newest version was taken, and there are others. */
  readonly hasOlder?: boolean
}

/** For the help of an argument. */
export const nameFormats = 'NAME is the newest pin with that name, and NAME@1 the oldest'

/** Versions that a refusal names. */
const choicesMax = 5

/** What begins as a CID, a path or a URL gets the error for those, because it is more likely mistyped than a name. */
export function isName(text: string): boolean {
  const isLikeAddress = /^[\s\p{C}"'<]*($|Qm[^\W_]{20}|ba[fg][^\W_]{20}|\/?ip(fs|ns|ld)[/:]|\w+:\/\/)|^(Qm|ba[fg])\w*(…|\.\.\.)/u.test(text)
  return !isLikeAddress && tryParse(() => typedTarget(text)) === undefined
}

/** As `typedCid`, and also a name. @throws ClusterError `invalid`, `refused` */
export async function namedCid(pins: NamedPins, text: string): Promise<Cid> {
  return isName(text) ? ((await versionNamed(pins, text)) ?? noPin(text)).version.cid : typedCid(text)
}

/** As `typedTarget`, and also a name with a path below it. @throws ClusterError `invalid`, `refused` */
export async function namedTarget(pins: NamedPins, text: string): Promise<Cid | IpfsPath> {
  return isName(text) ? targetOf(await namedContent(pins, text)) : typedTarget(text)
}

/** A name may have slashes too, so the longest one counts. @throws ClusterError `invalid`, `refused` */
export async function namedContent(pins: NamedPins, text: string): Promise<Content> {
  if (!isName(text)) {
    const { namespace, root, segments } = parsePath(typedTarget(text))
    if (namespace === 'ipns') throw invalid(`"${text}" is an IPNS name: expected the name of a pin, or a CID`)
    return { root, segments }
  }
  const parts = text.split('/')
  for (let length = parts.length; length > 0; length--) {
    const found = await versionNamed(pins, parts.slice(0, length).join('/'))
    if (found === undefined) continue
    const segments = parts.slice(length).filter(part => part !== '' && part !== '.')
    if (segments.includes('..')) throw invalid(`"${text}" has ".." in its path: expected the names of folders in the pin`)
    return { root: found.version.cid, segments, name: found.name, hasOlder: found.hasOlder }
  }
  return noPin(text)
}

/** The version for a removal, which must not guess. @throws ClusterError `refused` with the choices if a name has several */
export async function onlyVersion(api: Pick<ClusterApi, 'allocations'>, text: string): Promise<Version> {
  const pins = currentPins(api)
  const { name, version, hasOlder } = (await versionNamed(pins, text)) ?? noPin(text)
  return hasOlder ? refuseChoice(pins, name) : version
}

/** As {@link onlyVersion}, and also with a path below the name. */
export async function onlyTarget(api: Pick<ClusterApi, 'allocations'>, text: string): Promise<Cid | IpfsPath> {
  const pins = currentPins(api)
  const content = await namedContent(pins, text)
  return content.hasOlder ? refuseChoice(pins, content.name ?? text) : targetOf(content)
}

function targetOf({ root, segments }: Content): Cid | IpfsPath {
  return segments.length === 0 ? root : typedTarget(`/ipfs/${root}/${segments.join('/')}`)
}

/** A peer that lags behind may know only one of the versions. */
function currentPins(api: Pick<ClusterApi, 'allocations'>): NamedPins {
  return { allocations: filter => api.allocations({ ...filter, consistency: 'linearizable' }) }
}

async function refuseChoice(pins: NamedPins, name: string): Promise<never> {
  const oldest = await Array.fromAsync(pins.allocations({ name, order: 'oldest', limit: choicesMax + 1 }))
  const choices = oldest.slice(0, choicesMax).map(({ timestamp }, at) => `${shellWord(`${name}@${at + 1}`)} (${formatUtc(timestamp)})`)
  const more = oldest.length > choicesMax ? `, or another of "flotilla ls --versions ${shellWord(name)}"` : ''
  throw refused(`several pins are named "${name}", so nothing was done: choose ${choices.join(', ')}${more}`)
}

interface Found {
  readonly name: string
  readonly version: Version
  readonly hasOlder: boolean
}

async function versionNamed(pins: NamedPins, text: string): Promise<Found | undefined> {
  if (text === '') return undefined
  const [newest, older] = await Array.fromAsync(pins.allocations({ name: text, order: 'newest', limit: 2 }))
  if (newest !== undefined) return { name: text, version: newest, hasOlder: older !== undefined }
  const [, name, number] = /^(.+)@([1-9]\d{0,8})$/s.exec(text) ?? []
  if (name === undefined) return undefined
  let count = 0
  for await (const version of pins.allocations({ name, order: 'oldest', limit: Number(number) }))
    if (++count === Number(number)) return { name, version, hasOlder: false }
  if (count > 0) throw refused(`there is no ${text}: "${name}" has ${counted(count, 'version')}`)
  return undefined
}

function noPin(text: string): never {
  throw invalid(`"${text}" is not a CID, and no pin has this name`)
}

/** The versions of Kubo that flotilla supports, and what older ones lack. */

/** From this version on pins have names, which distinguish manual pins from those of flotilla. */
export const oldestKubo = '0.26.0'
/** From this version on `pin/ls` with a CID gives the name of the pin. Older ones give names only in the list of all pins. */
export const oldestCompleteKubo = '0.38.0'
/** Older versions can crash in `dag/export`, at a block that anybody may pin, and in `routing/findprovs`, by a data race. */
export const recommendedKubo = '0.43.1'

/**
 * Whether `version` is `least` or later. A suffix such as `-rc1` is ignored.
 *
 * @returns `undefined` if the version is unknown or cannot be read
 */
export function isAtLeast(version: string | null, least: string): boolean | undefined {
  const [own, other] = [numbersOf(version), numbersOf(least)]
  if (own === undefined || other === undefined) return undefined
  return (own.map((number, at) => number - (other[at] ?? 0)).find(difference => difference !== 0) ?? 0) >= 0
}

export interface KuboShortcoming {
  /** flotilla works with this version, although with a fallback. */
  readonly isSupported: boolean
  /** What the version lacks and what follows from that, without a full stop. */
  readonly text: string
  /** What helps, without a full stop. */
  readonly advice: string
}

/** What a Kubo lacks. `null` if it lacks nothing. @param version `null` if Kubo answers, but does not report its version */
export function kuboShortcoming(version: string | null): KuboShortcoming | null {
  const isComplete = isAtLeast(version, oldestCompleteKubo)
  if (isComplete) return null
  const upgrade = `Upgrade it to ${oldestCompleteKubo} or later`
  const slowly = 'so unpinning reads the list of all pins to recognise manual ones, which is slow with many pins'
  if (isComplete === undefined)
    return { isSupported: true, text: `Kubo does not tell its version, ${slowly}`, advice: 'Allow /api/v0/version (API.Authorizations)' }
  const name = `Kubo ${numbersOf(version)?.join('.')}`
  if (isAtLeast(version, oldestKubo))
    return { isSupported: true, text: `${name} cannot look up the name of a single pin, ${slowly}`, advice: upgrade }
  const text = `${name} is not supported: it has no pin names, so a pin of flotilla that is repeated by hand is not recognised as a manual pin`
  return { isSupported: false, text, advice: upgrade }
}

function numbersOf(version: string | null): readonly number[] | undefined {
  return /^v?(\d{1,6})\.(\d{1,6})\.(\d{1,6})/
    .exec(version ?? '')
    ?.slice(1)
    .map(Number)
}

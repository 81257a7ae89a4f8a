/**
 * Finds the known name that an unknown one was meant to be. A server ignores other unknown names, because clients of ipfs-cluster and of later
 * versions send some, so a name counts as a near miss only if it can hardly mean anything else.
 */

/** Names that the calls use for the same thing, or that other programs do. */
const synonyms: readonly (readonly string[])[] = [
  ['for', 'until', 'duration', 'ttl', 'lifetime', 'expire', 'expires', 'expiry', 'expire-in', 'expires-in', 'expire-at', 'expires-at'],
  ['replication', 'replication-factor', 'replicas', 'copies'],
  ['replication-min', 'replication-factor-min', 'rmin'],
  ['replication-max', 'replication-factor-max', 'rmax'],
  ['meta', 'metadata'],
  ['prefix', 'name-prefix'],
  ['customers', 'with-customers'],
  ['dry-run', 'trial']
].map(names => names.map(spellingOf))

/** No known name is longer, and comparing costs time. */
const lengthMax = 40

/** @returns the one of `known` that `name` stands for; `undefined` if there is none */
export function nearMiss(name: string, known: readonly string[]): string | undefined {
  if (name.length > lengthMax) return undefined
  const given = spellingOf(name)
  const others = synonyms.find(names => names.includes(given)) ?? []
  const tests: readonly ((meant: string) => boolean)[] = [
    meant => meant === given,
    meant => others.includes(meant),
    meant => isInflected(given, meant) || isInflected(meant, given),
    meant => isTypo(given, meant)
  ]
  for (const test of tests) {
    const meant = known.find(one => test(spellingOf(one)))
    if (meant !== undefined) return meant
  }
  return undefined
}

/**
 * The first of `given` that is not known, and is a near miss of a known name. If that name is given too, the caller knows it, and means
 * something else.
 */
export function firstNearMiss(
  given: readonly string[],
  known: readonly string[]
): { readonly name: string; readonly meant: string } | undefined {
  const present = new Set(given)
  for (const name of given.filter(one => !known.includes(one)).slice(0, comparedMax)) {
    const meant = nearMiss(name, known)
    if (meant !== undefined && !present.has(meant)) return { name, meant }
  }
  return undefined
}

/** A body may have thousands of fields. */
const comparedMax = 100

/** The Levenshtein distance, in which two swapped letters count as one edit. */
export function editDistance(one: string, other: string): number {
  let before: readonly number[] = []
  let row = Array.from({ length: other.length + 1 }, (_, column) => column)
  for (let line = 1; line <= one.length; line++) {
    const next = [line]
    for (let column = 1; column <= other.length; column++) {
      const changed = (row[column - 1] ?? 0) + (one[line - 1] === other[column - 1] ? 0 : 1)
      const isSwapped = line > 1 && column > 1 && one[line - 1] === other[column - 2] && one[line - 2] === other[column - 1]
      next.push(Math.min((row[column] ?? 0) + 1, (next[column - 1] ?? 0) + 1, isSwapped ? (before[column - 2] ?? 0) + 1 : changed, changed))
    }
    before = row
    row = next
  }
  return row[other.length] ?? 0
}

/** `max-pins`, `max_pins` and `maxPins` have the same spelling. */
function spellingOf(name: string): string {
  return name.toLowerCase().replace(/[-_\s]|\[\]$/g, '')
}

function isInflected(word: string, stem: string): boolean {
  return stem.length >= 3 && word.startsWith(stem) && /^(s|es|d|ed)$/.test(word.slice(stem.length))
}

/** Short words are one edit away from many others, such as `mode` from `code`, so there only a swap counts. */
function isTypo(given: string, meant: string): boolean {
  const editsMax = meant.length >= 10 ? 2 : 1
  if (Math.abs(given.length - meant.length) > editsMax || editDistance(given, meant) > editsMax) return false
  return meant.length >= 5 || [...given].sort().join('') === [...meant].sort().join('')
}

/** Says how much more fits, and whether planned moves do, for the dashboard and the terminal. */
import { nameOf, peerNames } from '../text/name-lists.ts'
import type { Capacity, Overview, PlannedBytes, PlannedPeer } from '../types.ts'
import { formatBytes, plural, sanitize } from './format.ts'

/** A second figure is shown only if the smaller is below this share of the larger. The estimates are no more exact than that. */
const distinctShare = 0.9

export function capacityText(capacity: Capacity, peers: Overview['peers']): string {
  const { copies, fitBytes, spreadBytes, minCopies, minCopiesFitBytes, uncounted, missingBytes, hardestToReplace } = capacity
  const withCopies = (count: number): string => `with ${plural(count, 'copy', 'copies')}`
  const left = peers.filter(({ id }) => uncounted.includes(id))
  const fit = fitBytes > 0 ? `About ${formatBytes(fitBytes)} more fit` : 'Nothing more fits'
  const withFewer =
    fitBytes < distinctShare * minCopiesFitBytes ? ` (about ${formatBytes(minCopiesFitBytes)} ${withCopies(minCopies)})` : ''
  const sentences = [
    `${fit} ${withCopies(copies)}${withFewer}${left.length > 0 ? `, not counting ${sanitize(peerNames(left))}` : ''}.`,
    spreadBytes < distinctShare * fitBytes &&
      `${spreadBytes > 0 ? `Only about ${formatBytes(spreadBytes)}` : 'None'} of that can be spread over your locations.`,
    missingBytes === 0 && 'The others have room to replace any one machine.',
    hardestToReplace && `If ${shortfallText(sanitize(nameOf(peers, hardestToReplace)), missingBytes ?? 0)}`
  ]
  return sentences.filter(Boolean).join(' ')
}

/** A sentence without its first word, "if". */
export function shortfallText(name: string, missingBytes: number): string {
  return `${name} fails, the others lack an estimated ${formatBytes(missingBytes)} to replace its copies.`
}

/** How much a plan would copy, and whether that fits. `undefined` if nothing is copied, or its size is unknown. */
export function plannedCopiesOf(plan: readonly PlannedPeer[]): { readonly text: string; readonly fits: boolean } | undefined {
  const total = (field: keyof PlannedBytes): number => plan.reduce((sum, { bytes }) => sum + (bytes?.[field] ?? 0), 0)
  if (total('gains') === 0) return undefined
  const copied = `An estimated ${formatBytes(total('gains'))} would be copied`
  if (total('excess') === 0) return { text: `${copied}, and there is room for that.`, fits: true }
  const remedy = 'run "flotilla ipfs gc", add a peer, or give the other Kubos more space'
  return { text: `${copied}, but ${formatBytes(total('excess'))} of that do not fit, so some pins cannot move: ${remedy}.`, fits: false }
}

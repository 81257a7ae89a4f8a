/** The headline of the Overview page. It links each number to the pins that it counts. */

import { formatCount, sanitize } from '../../../src/status/format.ts'
import { type ClusterState, type Summary, summaryOf } from '../../../src/status/summary.ts'
import { hasSinglePointOfFailure, toleranceText } from '../../../src/status/tolerance.ts'
import type { PeerHealth, Problem, Shortage, ShortageKind } from '../../../src/types.ts'
import { trashHref } from './trash-filter.ts'

export interface Headline extends Summary {
  /** What can fail without losing a pin. */
  readonly tolerance?: string
  readonly links: readonly Link[]
}

export interface Link {
  readonly text: string
  readonly href: string
}

const weakestLink: Link = { text: 'Show the weakest pins', href: '#/pins?state=weakest' }

export function headlineOf(state: ClusterState): Headline {
  const { tolerance } = state.overview
  const weakest = tolerance && hasSinglePointOfFailure(tolerance) ? [weakestLink] : []
  return { ...summaryOf(state), ...(tolerance && { tolerance: toleranceText(tolerance) }), links: [...weakest, ...linksOf(state.shortage)] }
}

/** A link to the pins that a problem counts. Where no filter selects exactly those, its text says what the filter selects. */
export function problemLink({ code, removedBy, figures }: Problem, peer: Pick<PeerHealth, 'id' | 'name'> | undefined): Link | undefined {
  switch (code) {
    case 'pins-cannot-move':
      return { text: 'Show them', href: '#/pins?state=stuck' }
    case 'too-few-peers-for-pins':
      return { text: 'Show them', href: '#/pins?state=unplaced' }
    case 'pins-lost-everywhere':
    case 'holders-unreachable':
      return { text: 'Show all pins that cannot be read, for any reason', href: '#/pins?state=unreachable' }
    case 'pins-unreadable':
      if (peer === undefined) return { text: 'Show all failed pins', href: '#/pins?state=failed' }
      return { text: `Show all failed pins on ${sanitize(peer.name, 40)}`, href: `#/pins?state=failed&peer=${peer.id}` }
    case 'name-without-content':
      return { text: 'Show all sites', href: '#/names' }
    case 'mass-removal':
      if (removedBy === undefined) return undefined
      return { text: 'Show them in the trash', href: trashHref({ removedBy, since: figures.since_ms, until: figures.until_ms }) }
    default:
      return undefined
  }
}

function linksOf(shortage: Shortage | null): readonly Link[] {
  const { short = 0, unreachable = 0, arriving = 0 } = shortage ?? {}
  const link = (kind: ShortageKind, pins: number, what: string) =>
    pins === 0 ? [] : [{ text: `Show the ${pins === 1 ? 'pin' : `${formatCount(pins)} pins`} ${what}`, href: `#/pins?state=${kind}` }]
  return [
    ...link('unreachable', unreachable, 'that cannot be read'),
    ...link('arriving', arriving, 'without a copy'),
    ...link('short', short === unreachable || short === arriving ? 0 : short, 'with too few copies')
  ]
}

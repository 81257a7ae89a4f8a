/** The Peers page: state, space and queue of each member. */

import {
  durationInWords,
  formatCount,
  formatDone,
  formatEstimate,
  fraction,
  numberWord,
  plural,
  sanitize
} from '../../../src/status/format.ts'
import { offerBalance, watchBalance } from './balance.ts'
import { movesLine } from './capacity-gauge.ts'
import { actionButton, pageHeader, type TableRow, table } from './components.ts'
import { h } from './dom.ts'
import { watchDrains } from './drains.ts'
import { invitationList, invite } from './invitations.ts'
import { live, type Member, may } from './live.ts'
import { isDown, isNearlyFull, isUnreachable, queueLabel, spaceLabel, spaceOf } from './member-state.ts'
import type { Page } from './page.ts'
import { changePeer } from './peer-change.ts'
import { Query } from './store.ts'

const pollMs = 30_000

export function peersPage(): Page {
  const invitations = new Query({
    intervalMs: pollMs,
    isWanted: () => may('administer') && live.overview?.leader !== null,
    read: signal => live.client.invitations({ signal })
  })
  const [drains, drawBalance] = [watchDrains(), watchBalance()]
  return {
    draw() {
      const { members } = live
      const columns = ['Peer', 'State', 'Space', 'Copies', 'Queue', 'Version', ...(may('administer') ? [''] : [])]
      // A customer gets none of the figures.
      const shown = live.isRestricted ? 2 : columns.length
      const rows = members
        .map(member => rowOf(member, drains.labelOf(member)))
        .map(({ key, cells }) => ({ key, cells: cells.slice(0, shown) }))
      return [
        pageHeader(
          titleOf(members),
          !live.isRestricted && faultTolerance(members),
          may('administer') && members.length > 1 && !live.overview?.balance && actionButton('Balance disks', offerBalance),
          may('administer') && actionButton('Invite a peer', invite, 'primary')
        ),
        drains.draw(),
        drawBalance(),
        movesLine(),
        table(columns.slice(0, shown), rows),
        invitationList(invitations.value ?? [])
      ]
    }
  }
}

function titleOf(members: readonly Member[]): string {
  const reachable = members.filter(member => !isUnreachable(member)).length
  const withoutKubo = members.filter(member => !isUnreachable(member) && isDown(member)).length
  const isAll = reachable === members.length
  const peers = isAll ? plural(reachable, 'peer') : `${reachable} of ${plural(members.length, 'peer')} reachable`
  if (withoutKubo > 0) return `${peers}, ${isAll ? 'but' : 'and'} ${plural(withoutKubo, 'Kubo is', 'Kubos are')} unreachable.`
  if (members.length === 1) return 'One peer.'
  return isAll ? `${peers}, all reachable.` : `${peers}.`
}

/** How many more peers may fail before the majority is lost. This says nothing about copies. */
function faultTolerance(members: readonly Member[]): string {
  const { voters = 0, votersReached = 0, spareVoters } = live.overview ?? {}
  const spare = spareVoters ?? votersReached - Math.floor(voters / 2) - 1
  if (voters > 0 && live.overview?.problemDetails?.some(({ code }) => code === 'changes-stalled')) return 'Pins cannot be changed now.'
  if (members.length === 1) return 'With three, any one of them may fail.'
  if (members.some(member => !isUnreachable(member) && isDown(member))) return 'The copies in an unreachable Kubo cannot be read.'
  if (live.overview?.leader === null && voters === 0) return 'Pins cannot be changed now.'
  if (voters === 0) return 'Any of them may fail, and pins can still be changed.'
  if (spare < 0) return 'The majority is lost, so pins cannot be changed.'
  if (spare === 0) return 'If one more fails, pins cannot be changed.'
  const amount = numberWord(spare)
  return `${amount.charAt(0).toUpperCase()}${amount.slice(1)}${members.some(isUnreachable) ? ' more' : ''} may fail${spare > 1 ? ' at once' : ''}, and pins can still be changed.`
}

function rowOf(member: Member, duty: string): TableRow {
  const { id, name, role, isVoter, tags = {}, pinned, info, kuboError, inspectionAgeMs, lagEntries } = member
  // One long line would squeeze the other columns.
  const fetching = member.fetching ? [formatDone(member.fetching), formatEstimate(member.fetching)] : []
  const { used, max } = spaceOf(member)
  const isOffline = isUnreachable(member)
  const tagList = Object.values(tags).join(', ')
  const roleLabel = role === 'leader' ? 'leader' : isVoter ? 'voter' : 'no vote'
  const state = isOffline
    ? [h('span.alarm', 'unreachable'), member.silentMs > 0 && h('small', `for ${durationInWords(member.silentMs)}`)]
    : kuboError !== ''
      ? h('span.alarm', 'Kubo unreachable')
      : duty || ((lagEntries ?? 0) > 100 ? 'catching up' : 'up to date')
  const space = spaceLabel(member)?.join(' ') ?? 'unknown'
  const version = info?.version || '?'
  return {
    key: id,
    cells: [
      [h('b', h('bdi', sanitize(name, 60) || 'No name')), tagList !== '' && h('small', h('bdi', sanitize(tagList, 60)))],
      [state, !live.isRestricted && h('small', roleLabel)],
      [
        isOffline ? 'unknown' : space,
        !isOffline &&
          max !== null &&
          h(isNearlyFull(member) ? 'span.meter.low' : 'span.meter', { '--level': `${Math.round(100 * fraction(used, max))}%` })
      ],
      [formatCount(pinned), inspectionAgeMs !== null && h('small', `checked within ${durationInWords(inspectionAgeMs)}`)],
      isDown(member) ? 'unknown' : [queueLabel(member) || 'idle', ...fetching.map(text => h('small', text))],
      sanitize(version, 40),
      ...(may('administer') ? [actionButton('Change…', () => changePeer(member), '', `Change… ${sanitize(name, 60)}`)] : [])
    ]
  }
}

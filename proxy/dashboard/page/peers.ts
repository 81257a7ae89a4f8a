/** All peers: their state, their room, and what can be done to each. */
import type { ListedInvitation } from '../../../src/types.ts'
import { dutyOf, isAway, isDown, isLow, spaceOf, workOf } from './capacity-gauge.ts'
import { invitationList, invite } from './invitations.ts'
import { live, type Member } from './live.ts'
import { type Child, h } from './nodes.ts'
import { type Page, repeated } from './page.ts'
import { changing, head, table } from './parts.ts'
import { changePeer } from './peer-change.ts'
import { may } from './rights.ts'
import { bytes, count, many, numberWord, plain, share, span } from './words.ts'

const lookMs = 30_000

export function peersPage(): Page {
  let invitations: readonly ListedInvitation[] = []
  const read = async () => {
    if (!may('administer') || live.overview?.leader === null) return
    invitations = await live.client.invitations()
    live.onChange()
  }
  const end = repeated(lookMs, read)
  return {
    end,
    draw() {
      const { members } = live
      const heads = ['Peer', 'State', 'Space', 'Copies', 'Queue', 'Version', ...(may('administer') ? [''] : [])]
      return [
        head(titleOf(members), outlook(members), may('administer') && changing('Invite a peer', () => void invite().then(read), 'primary')),
        table(heads, members.map(rowOf)),
        invitationList(invitations, () => void read())
      ]
    }
  }
}

function titleOf(members: readonly Member[]): string {
  const here = members.filter(member => !isAway(member)).length
  const withoutKubo = members.filter(member => !isAway(member) && isDown(member)).length
  if (withoutKubo > 0) {
    const kubos = many(withoutKubo, 'Kubo is', 'Kubos are')
    return here === members.length
      ? `${many(here, 'peer')}, but ${kubos} away.`
      : `${here} of ${many(members.length, 'peer')} there, and ${kubos} away.`
  }
  if (members.length === 1) return 'One peer.'
  return here === members.length
    ? `${many(here, 'peer')}, all there.`
    : `${here} of ${many(members.length, 'peer')} ${here === 1 ? 'is' : 'are'} there.`
}

/** How many more may fail before pins cannot be changed. Votes say nothing about copies. */
function outlook(members: readonly Member[]): string {
  const { voters = 0, votersReached = 0 } = live.overview ?? {}
  const spare = votersReached - Math.floor(voters / 2) - 1
  if (members.length === 1) return 'With three, any one of them may fail.'
  if (members.some(member => !isAway(member) && isDown(member))) return 'The copies in a Kubo that is away cannot be read.'
  if (live.overview?.leader === null && voters === 0) return 'Pins cannot be changed now.'
  if (voters === 0) return 'Any of them may fail, and pins can still be changed.'
  if (spare < 0) return 'More than half are away, so pins cannot be changed.'
  if (spare === 0) return 'If one more fails, pins cannot be changed.'
  const word = numberWord(spare)
  return `${word.charAt(0).toUpperCase()}${word.slice(1)}${votersReached < voters ? ' more' : ''} may fail${spare > 1 ? ' at once' : ''}, and pins can still be changed.`
}

function rowOf(member: Member): { readonly key: string; readonly cells: readonly Child[] } {
  const { id, name, role, isVoter, tags = {}, pinned, info, kuboError, inspectionAgeMs, lagEntries } = member
  const { used, free, max } = spaceOf(member)
  const away = isAway(member)
  const place = Object.values(tags).join(', ')
  const votes = role === 'leader' ? 'leads, has a vote' : isVoter ? 'has a vote' : 'has no vote yet'
  const state = away
    ? h('span.alarmed', null, member.silentMs > 0 ? `away for ${span(member.silentMs)}` : 'away')
    : kuboError !== ''
      ? h('span.alarmed', null, 'its Kubo is away')
      : dutyOf(member) || ((lagEntries ?? 0) > 100 ? 'catching up' : 'up to date')
  const room = free === null ? 'unknown' : max === null ? `${bytes(free)} free` : `${bytes(free)} free of ${bytes(max)}`
  const version = info?.version || '?'
  return {
    key: id,
    cells: [
      [h('b', null, h('bdi', null, plain(name, 60) || 'No name')), place !== '' && h('small', null, h('bdi', null, plain(place, 60)))],
      [state, h('small', null, votes)],
      [
        away ? 'unknown' : room,
        !away && max !== null && h(isLow(member) ? 'span.meter.low' : 'span.meter', { '--level': `${Math.round(100 * share(used, max))}%` })
      ],
      [
        live.isRestricted ? 'unknown' : count(pinned),
        inspectionAgeMs !== null && h('small', null, `checked within ${span(inspectionAgeMs)}`)
      ],
      isDown(member) || live.isRestricted ? 'unknown' : workOf(member) || 'idle',
      plain(version, 40),
      ...(may('administer') ? [changing('Change…', () => changePeer(member), '', `Change… ${plain(name, 60)}`)] : [])
    ]
  }
}

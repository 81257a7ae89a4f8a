/** The page of a cluster without pins: the first one is what comes next. */
import { addDialog, chooseFiles } from './adding.ts'
import { freeBytesOf } from './capacity-gauge.ts'
import { invite } from './invitations.ts'
import { live } from './live.ts'
import { type Child, h } from './nodes.ts'
import { changing, code, fill, head } from './parts.ts'
import { problemsNow } from './problems.ts'
import { may } from './rights.ts'
import { bytes, list, many, plain } from './words.ts'

export function firstSteps(): Child {
  const { members } = live
  const free = freeBytesOf(members)
  const names = members.length > 5 ? '' : `, ${list(members.map(({ name }) => plain(name, 40)))},`
  const isAlone = members.length === 1
  const isReady = free !== null && free > 0 && live.hindrance === '' && problemsNow().every(({ urgency }) => urgency === 'later')
  return [
    head(
      isReady ? 'Your cluster is ready.' : 'There are no pins yet.',
      `${isReady ? `It has ${isAlone ? 'one peer' : many(members.length, 'peer')}${names} with ${bytes(free)} free, and no pins yet. ` : ''}A pin is content that the cluster keeps for you.`
    ),
    may('pin') &&
      h(
        'div.zone',
        null,
        h('h2', null, 'Drop a file here, or anywhere on this page'),
        h('p', null, 'You will see it arrive on each peer.'),
        h(
          'div.bar',
          null,
          changing('Choose files', () => chooseFiles(), 'primary'),
          changing('I have a CID', () => addDialog())
        )
      ),
    h(
      'div.start',
      null,
      may('administer') &&
        isAlone &&
        h(
          'section',
          null,
          h('h2', null, 'Get a second copy'),
          h('p', null, 'One machine is one copy. With three, any one of them can fail.'),
          changing('Invite a peer', invite)
        ),
      h(
        'section',
        null,
        h('h2', null, 'Bring what you have'),
        h('p', null, 'Pins of a Kubo or of another cluster come in with their names.'),
        code('flotilla state import --from ', fill('http://10.0.0.1:5001'))
      ),
      h(
        'section',
        null,
        h('h2', null, 'Use it from your programs'),
        h('p', null, 'ipfs, curl, JavaScript and others.'),
        h('a', { href: '#/connect' }, 'Connect')
      )
    )
  ]
}

/** What a cluster without pins shows instead of the overview and the pin list. */

import { capacityText } from '../../../src/status/capacity.ts'
import { joinNames, plural, sanitize } from '../../../src/status/format.ts'
import { addDialog, chooseFiles, publicText } from './add-pins.ts'
import { actionButton, codeBlock, highlight, pageHeader } from './components.ts'
import { type Child, h } from './dom.ts'
import { invite } from './invitations.ts'
import { live, may } from './live.ts'
import { openProblems, problemList } from './problems.ts'
import { describeRemoval, trashHref } from './trash-filter.ts'
import { allowanceSection } from './usage.ts'

export function firstSteps(): Child {
  const { members, overview } = live
  const capacity = overview?.capacity
  const names = members.length > 5 ? '' : `, ${joinNames(members.map(({ name }) => sanitize(name, 40)))},`
  const isAlone = members.length === 1
  const { lastRemoval, isRestricted } = live
  const isReady =
    lastRemoval === null &&
    capacity !== undefined &&
    capacity.fitBytes > 0 &&
    live.readOnlyReason === '' &&
    openProblems().every(({ urgency }) => urgency === 'later')
  const summary = isReady
    ? `It has ${isAlone ? 'one peer' : plural(members.length, 'peer')}${names} and no pins. ${capacityText(capacity, members)} `
    : ''
  const buttons = [actionButton('Choose files', () => chooseFiles(), 'primary'), actionButton('I have a CID', () => addDialog())]
  const step = (title: string, text: string, action: Child) => h('section', h('h2', title), h('p', text), action)
  const importCommand = codeBlock('flotilla state import --from ', highlight('http://10.0.0.1:5001'))
  return [
    lastRemoval
      ? pageHeader(
          'No pins are left.',
          `The last one ${describeRemoval(lastRemoval)}. Removed pins can be restored.`,
          h('a.button', { href: trashHref() }, 'Open the trash')
        )
      : pageHeader(
          isReady ? 'Your cluster is ready.' : `${isRestricted ? 'You have' : 'There are'} no pins.`,
          `${summary}A pin is content that the cluster keeps for you.`
        ),
    problemList(openProblems()),
    allowanceSection(live.caller),
    may('pin') &&
      h(
        'div.dropzone',
        h('h2', 'Drop a file here, or anywhere on this page'),
        h('p', 'You will see it arrive on each peer. ', publicText),
        h('div.toolbar', buttons)
      ),
    h(
      'div.next-steps',
      may('administer') &&
        isAlone &&
        step('Get a second copy', 'One machine is one copy. With three, any one of them can fail.', actionButton('Invite a peer', invite)),
      !isRestricted && step('Import existing pins', 'From a Kubo or another cluster, with their names.', importCommand),
      step('Use it from your programs', 'ipfs, curl, JavaScript and others.', h('a', { href: '#/connect' }, 'Connect'))
    )
  ]
}

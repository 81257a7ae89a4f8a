/** Takes content down in two steps: the addresses and the reason, then the pins that this removes. */
import { denyReasonMax } from '../../../src/api/takedown.ts'
import { type Finding, gapsOf, isComplete, TakedownSearch } from '../../../src/client/takedown-steps.ts'
import { invalid, messageOf } from '../../../src/errors.ts'
import { inParallel } from '../../../src/runtime/pool.ts'
import { formatCount, formatDateTime, plural, sanitize, someNames } from '../../../src/status/format.ts'
import { reportedTarget } from '../../../src/text/typed-cid.ts'
import type { Cid, IpfsPath } from '../../../src/types.ts'
import { asSentence, button, cliHint, formDialog, labelledField, openDialog, toast, tryChange } from './components.ts'
import { type Child, h, update } from './dom.ts'
import { live } from './live.ts'

const command = 'flotilla deny add'
/** The dialog shows every address, so longer lists are for the command line. */
const targetsMax = 200
const pinsMax = 10

export function takedownDialog(): void {
  const placeholder = 'bafybei…\nhttps://some-gateway.example/ipfs/bafybei…/page.html'
  const area = h('textarea', { spellcheck: 'false', required: true, placeholder })
  const reason = h('input', { type: 'text', required: true, autocomplete: 'off' })
  const submit = async (box: HTMLDialogElement) => {
    const lines = area.value.split('\n').filter(line => !/^\s*(#|$)/.test(line))
    if (lines.length === 0 || lines.length > targetsMax) throw invalid(`give 1 to ${targetsMax} addresses; "${command} -" takes more`)
    if (reason.value.trim() === '' || reason.value.length > denyReasonMax)
      throw invalid(`give a reason of up to ${denyReasonMax} characters`)
    // The first dialog stays below, so that Back keeps what was typed.
    reviewDialog(lines.map(reportedTarget), reason.value, () => box.close())
  }
  const content = [
    labelledField('CIDs, paths or gateway addresses, one on each line', area),
    labelledField('Reason, which only administrators see', reason)
  ]
  formDialog('Take content down', { content, command, submitLabel: 'Find the pins', submit })
}

function reviewDialog(targets: readonly (Cid | IpfsPath)[], reason: string, onDone: () => void): void {
  openDialog('What this takes down', box => {
    const root = h('div.stack')
    const search = new TakedownSearch()
    const closed = new AbortController()
    box.addEventListener('close', () => closed.abort(new Error('the dialog was closed')))
    let step: 'waiting' | 'searching' | 'failed' | 'ready' | 'denying' = 'waiting'
    let failure = ''
    const moveTo = (next: typeof step, error = '') => {
      step = next
      failure = error
      draw()
      if (error !== '') box.scrollTo(0, 0)
    }
    const deny = async () => {
      if (step !== 'ready') return
      moveTo('denying')
      let added = 0
      const addAll = () => inParallel(search.findings, ({ cid }) => live.client.deny(cid, { reason }).then(() => void added++))
      const onFailure = (text: string) => {
        moveTo('ready', added > 0 ? `${text} At least ${formatCount(added)} are denied already.` : text)
        if (!box.open) toast(failure, undefined, { isLasting: true })
      }
      if (!(await tryChange(addAll, onFailure))) return
      box.close()
      toast(`${plural(added, 'CID')} denied. The peers are removing the blocks.`)
      onDone()
    }
    const draw = () => {
      const { findings, rejected } = search
      const isSearching = step === 'waiting' || step === 'searching'
      const gaps = sanitize(gapsOf(findings).join(', and '))
      const canDeny = (step === 'ready' || step === 'denying') && findings.length > 0
      const submit = canDeny && button(`Take down ${plural(findings.length, 'CID')}`, () => void deny(), 'danger')
      if (submit && step === 'denying') submit.setAttribute('aria-disabled', 'true')
      const isIndexing = step === 'waiting' && findings.some(({ unindexed }) => unindexed > 0)
      const rest = findings[0]?.holdMs ? 'The trash holds their other files.' : 'Their other files may be lost.'
      const caveat = gaps && `More pins may be affected, because ${gaps}. They are taken down too, when they are found.`
      // The warnings come first, because a long list scrolls while the buttons stay.
      update(root, [
        h(
          'div',
          h('p', { role: 'status' }, h('b', isSearching ? `Searching… ${isIndexing ? asSentence(gaps) : ''}` : canDeny && caveat)),
          canDeny && h('p.alarm', `Whole pins are removed, for all their owners, and the denied blocks are deleted. ${rest}`),
          failure !== '' && h('p.alarm', { role: 'alert' }, sanitize(failure, 600))
        ),
        h('div.stack', findings.map(findingView)),
        h(
          'div.stack',
          rejected.map(({ target, error }) => h('p.alarm', 'Left out: ', h('bdi', sanitize(withTarget(target, error.message), 600))))
        ),
        // Keyed, so that the focus never moves from a harmless button to the one that deletes.
        h(
          'div.dialog-footer',
          { 'data-key': 'footer' },
          cliHint(command),
          button('Back', () => box.close()),
          isIndexing &&
            h(
              'span',
              { 'data-key': 'stop' },
              button('Stop waiting', () => moveTo('searching'))
            ),
          submit && h('span', { 'data-key': 'submit' }, submit)
        )
      ])
    }
    draw()
    search.run(live.client, targets, { pinsMax, waits: () => step === 'waiting', onProgress: draw, signal: closed.signal }).then(
      () => moveTo('ready'),
      error => moveTo('failed', asSentence(messageOf(error)))
    )
    return root
  })
}

function withTarget(target: string, message: string): string {
  return message.includes(target) ? message : `${target}: ${message}`
}

function findingView(finding: Finding): Child {
  const { target, cid, rule, pins, found, owners } = finding
  const isKnown = isComplete(finding)
  const names = [...owners].sort(([, one], [, other]) => other - one).map(([owner]) => owner || 'an operator')
  const where = `In ${isKnown ? '' : 'at least '}${plural(found, 'pin')}${names.length > 0 ? ` of ${someNames(names)}` : ''}:`
  const items = pins.map(pin =>
    h(
      'li',
      h('bdi', { title: pin.cid }, sanitize(pin.name, 60) || pin.cid),
      h('small', pin.isHeld ? ' in the trash' : ` of ${someNames(pin.owners.map(owner => owner || 'an operator'))}`)
    )
  )
  return h(
    'div.notice',
    { 'data-key': cid },
    target !== cid && h('p.muted', h('bdi.cid', sanitize(target)), ' leads to'),
    h('p', h('bdi.cid', cid)),
    rule && h('p', `Denied since ${formatDateTime(rule.createdAt)}. The reason is replaced.`),
    h('p', h('b', found > 0 ? where : isKnown ? 'In no pin of the cluster.' : 'No pin found so far.')),
    found > 0 && h('ul', items, found > pins.length && h('li', `and ${formatCount(found - pins.length)} more`))
  )
}

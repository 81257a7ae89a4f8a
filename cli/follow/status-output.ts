/** The output of `follow ls`. */
import type { ExceptionStatus, FollowStatus, NotHeldReason } from '../../cluster/features/followers/volunteer/follower.ts'
import { counted } from '../../src/text/counted.ts'
import { ago, formatUtc, noteLine, printLine, printLines, roughly, section, sizeOrDash } from '../output.ts'
import type { FollowConfig, WrittenStatus } from './follow-file.ts'

type Row = readonly [label: string, text: string]

/** In the order in which they are shown. */
const reasons: Readonly<Record<NotHeldReason, string>> = {
  excepted: 'left out by your exceptions',
  tooLarge: 'larger than all your space',
  comparing: 'being compared with a pin that has left the list, to fetch only what is new',
  waitsForDelisted: 'no space until the delisted pins are unpinned',
  noRoom: 'too large for the rest of your space',
  wrongSize: 'larger than the list says',
  unavailable: 'did not arrive within a day',
  notChosen: 'not chosen so far'
}

export function printStatus(config: FollowConfig, status: WrittenStatus | undefined, { isRunning }: { readonly isRunning: boolean }): void {
  if (config.follows.length === 0) return noteLine('You follow nothing: flotilla follow LINK --space 200GB, with the link from a publisher')
  if (!isRunning) {
    const since = status === undefined ? '' : `, and this is what it knew ${ago(status.writtenAt)}`
    printLine(`The follower is not running${since}. What you hold stays in your Kubo; "flotilla follow" resumes it.`)
  }
  if (status?.kuboError) printLine(`Your Kubo does not answer: ${status.kuboError}`)
  if (status?.kuboWarning) printLine(status.kuboWarning)
  const given = config.follows.reduce((sum, { space }) => sum + space, 0)
  if (status?.kuboMaxBytes != null && status.kuboMaxBytes < given)
    printLine(
      `Your Kubo stores ${sizeOrDash(status.kuboMaxBytes)} at most, and you give ${sizeOrDash(given)}: raise Datastore.StorageMax in its configuration, and restart it.`
    )
  for (const { name, end, except } of config.follows) {
    const list = status?.lists.find(list => list.name === name)
    if (end !== null) printLine(`${name}: is being ended`)
    else if (list === undefined) printLine(`${name}: has not begun yet`)
    else printLines(described(list, { isRunning, except }))
  }
}

function described(
  status: FollowStatus,
  { isRunning, except }: { readonly isRunning: boolean; readonly except: readonly string[] }
): readonly string[] {
  const { name, title, pins, bytes, space, missing, missingBytes, listPins, listBytes, heardAt, listValidUntil, problems } = status
  const pause = status.isPaused ? 'paused' : status.isOutsideHours ? 'waits for its hours' : ''
  const share =
    listValidUntil === null
      ? 'no list yet'
      : listPins === 0 && status.notHeld === undefined
        ? 'not read from your Kubo yet'
        : `${counted(listPins, 'pin')}, ${sizeOrDash(listBytes)}; signed until ${formatUtc(listValidUntil)}`
  const rows = [
    ['you hold', `${counted(pins, 'pin')}, ${sizeOrDash(bytes)} of the ${sizeOrDash(space)} that you give`],
    ...(missing === 0
      ? []
      : [[pause === '' && isRunning ? 'on the way' : 'to fetch', `${counted(missing, 'pin')}, ${sizeOrDash(missingBytes)}`]]),
    ...notHeld(status),
    ...delisted(status),
    ...except.map(text => exception(text, status.exceptions)),
    ...(pause === '' ? [] : [['fetching', pause]]),
    ...(pause === '' && isRunning ? nextChoice(status) : []),
    ['list', share],
    ['publisher', heardAt === null ? 'has not answered since the follower started' : `answered ${ago(heardAt)}`],
    ...lackOfSpace(status),
    ...tooLittleSpace(status),
    ...problems.map(problem => ['problem', problem])
  ]
  return section(title === '' || title === name ? name : `${name} (${title})`, rows)
}

/** The pins of the list that are neither held nor being fetched, with a row for each reason. */
function notHeld({ notHeld, listPins, pins, missing }: FollowStatus): readonly Row[] {
  // The follower has not counted them yet.
  if (notHeld === undefined) return listPins > pins + missing ? [['not held', `at least ${counted(listPins - pins - missing, 'pin')}`]] : []
  return Object.entries(reasons).flatMap(([reason, words]): readonly Row[] => {
    const amount = notHeld[reason as NotHeldReason] // a key of `reasons`
    return amount === undefined ? [] : [['not held', `${counted(amount.pins, 'pin')}, ${sizeOrDash(amount.bytes)}: ${words}`]]
  })
}

function delisted({ delisted, name }: FollowStatus): readonly Row[] {
  if (!delisted?.pins) return []
  const { pins, bytes, unpinsAt } = delisted
  const when = unpinsAt === null ? '' : `in ${roughly(Math.max(0, unpinsAt - Date.now()))}, or `
  const what = `${counted(pins, 'pin')} of yours, ${sizeOrDash(bytes)}: no longer in the list`
  return [['delisted', `${what}; unpinning ${pins > 1 && when ? 'begins ' : ''}${when}by "flotilla follow tidy ${name}"`]]
}

function exception(text: string, known: readonly ExceptionStatus[] = []): Row {
  const found = known.find(exception => exception.text === text)
  if (found === undefined) return ['except', `${text}: not compared with the list yet`]
  return ['except', `${text}: ${found.problem === '' ? counted(found.pins, 'pin') : `has no effect, because ${found.problem}`}`]
}

function tooLittleSpace({ notHeld, pins, missing, name, scarceSpace }: FollowStatus): readonly Row[] {
  if (pins + missing > 0 || !notHeld?.tooLarge || notHeld.notChosen || scarceSpace != null) return []
  return [['problem', `no pin fits into the space that you give: give more with "flotilla follow ${name} --space SIZE"`]]
}

/** The space is filled in steps, minutes apart. Without this row the follower would seem to have stopped. */
function nextChoice({ notHeld, pins, missing, listPins, choosesAt }: FollowStatus): readonly Row[] {
  // A pin that does not fit may still replace one that has enough other copies.
  if (notHeld === undefined ? pins + missing >= listPins : !notHeld.notChosen && !notHeld.noRoom) return []
  const waitMs = choosesAt - Date.now()
  return [['chooses', waitMs > 0 ? `again in ${roughly(waitMs)}` : 'again when the publisher has answered']]
}

function lackOfSpace({ scarceSpace }: FollowStatus): readonly Row[] {
  if (scarceSpace == null) return []
  const ways = '"ipfs repo gc" removes what no pin and no file of yours needs; or raise Datastore.StorageMax, or free the disk'
  return [['problem', `your Kubo has room for only ${sizeOrDash(scarceSpace)} of it: ${ways}`]]
}

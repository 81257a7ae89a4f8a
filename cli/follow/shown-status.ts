/** What a follower sees of his follows. */
import type { FollowStatus } from '../../cluster/following/follower.ts'
import { ago, counted, momentOf, noteLine, printLine, printLines, roughly, section, sizeOf } from '../output.ts'
import type { Wishes, WrittenStatus } from './follow-file.ts'

export function printStatus(wishes: Wishes, status: WrittenStatus | undefined, { isRunning }: { readonly isRunning: boolean }): void {
  if (wishes.follows.length === 0) return noteLine('You follow nothing: flotilla follow LINK --space 200GB, with the link from a publisher')
  if (!isRunning) {
    const since = status === undefined ? '' : `, and this is what it knew ${ago(status.writtenAt)}`
    printLine(`The follower does not run${since}. What you hold stays in your Kubo; "flotilla follow" goes on.`)
  }
  if (status?.kuboError) printLine(`Your Kubo does not answer: ${status.kuboError}`)
  const given = wishes.follows.reduce((sum, { space }) => sum + space, 0)
  if (status?.kuboMaxBytes != null && status.kuboMaxBytes < given)
    printLine(
      `Your Kubo stores ${sizeOf(status.kuboMaxBytes)} at most, and you give ${sizeOf(given)}: raise Datastore.StorageMax in its configuration, and restart it.`
    )
  for (const { name, end } of wishes.follows) {
    const list = status?.lists.find(list => list.name === name)
    if (end !== null) printLine(`${name}: is being ended`)
    else if (list === undefined) printLine(`${name}: has not begun yet`)
    else printLines(described(list, { isRunning }))
  }
}

function described(status: FollowStatus, { isRunning }: { readonly isRunning: boolean }): readonly string[] {
  const { name, title, pins, bytes, space, missing, missingBytes, listPins, listBytes, heardAt, listValidUntil, problems } = status
  const pause = status.isPaused ? 'paused' : status.isOutsideHours ? 'waits for its hours' : ''
  const share =
    listPins === 0 ? 'no list yet' : `${counted(listPins, 'pin')}, ${sizeOf(listBytes)}; signed until ${momentOf(listValidUntil ?? 0)}`
  const rows = [
    ['you hold', `${counted(pins, 'pin')}, ${sizeOf(bytes)} of the ${sizeOf(space)} that you give`],
    ['missing', missing === 0 ? 'nothing' : `${counted(missing, 'pin')}, ${sizeOf(missingBytes)}${pause === '' ? ' on the way' : ''}`],
    ...(pause === '' ? [] : [['fetching', pause]]),
    ...(pause === '' && isRunning ? nextChoice(status) : []),
    ['list', share],
    ['publisher', heardAt === null ? 'has not answered since the follower started' : `answered ${ago(heardAt)}`],
    ...lackOfRoom(status),
    ...problems.map(problem => ['problem', problem])
  ]
  return section(title === '' || title === name ? name : `${name} (${title})`, rows)
}

/** The space is filled in steps, minutes apart. Without this row the follower would seem to have stopped. */
function nextChoice({ pins, missing, listPins, choosesAt }: FollowStatus): readonly (readonly string[])[] {
  if (pins + missing >= listPins) return []
  const waitMs = choosesAt - Date.now()
  return [['chooses', waitMs > 0 ? `again in ${roughly(waitMs)}` : 'again when the publisher has answered']]
}

function lackOfRoom({ scarceSpace }: FollowStatus): readonly (readonly string[])[] {
  if (scarceSpace == null) return []
  const ways = '"ipfs repo gc" removes what no pin and no file of yours needs; or raise Datastore.StorageMax, or free the disk'
  return [['problem', `your Kubo has room for only ${sizeOf(scarceSpace)} of it: ${ways}`]]
}

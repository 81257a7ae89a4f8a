/** Problems as data, and the activity of the last day. ipfs-cluster has neither. */
import { type ActivitySlot, type Help, type Problem, type ProblemCode, urgencies } from '../../types.ts'
import { component, describeFields } from '../descriptions.ts'
import { type Codec, converted, field, type Json, object, optional } from './fields.ts'
import { choice, integer, list, number, peerId, record, text, textList, timeOrZero } from './values.ts'

/** Any text is accepted, because a newer peer may know more codes. */
export const problemCode = converted(text, { read: code => code as ProblemCode, write: code => code })

const helpJson = object<Help>({ text: field('text', text), command: optional('command', text) })

/** An item of `problem_details` of `GET /health/overview`. */
export const problemJson: Codec<Problem, Json> = {
  ...object<Problem>({
    id: field('id', text),
    code: field('code', problemCode),
    urgency: field('urgency', choice(urgencies, 'act')),
    since: field('since', timeOrZero),
    peers: field('peers', textList(peerId)),
    figures: field('figures', record(number)),
    text: field('text', text),
    help: field('help', list(helpJson)),
    removedBy: optional('removed_by', text)
  }),
  // On the wire, `since` comes last.
  write: ({ since, removedBy, ...problem }) => ({
    ...problem,
    ...(removedBy !== undefined && { removed_by: removedBy }),
    since: timeOrZero.write(since)
  })
}
component(problemJson, 'Problem', 'One thing that is wrong.', {
  id: 'the same on all peers, and each time the problem recurs',
  code: 'the kind of the problem, which never changes',
  urgency: '`act`: a person has to act; `mending`: the cluster repairs it by itself; `later`: it can wait',
  peers: 'the peers that have it; empty if it concerns the whole cluster',
  text: 'what is wrong',
  help: 'the remedy, with its command if there is one',
  removed_by: 'for `mass-removal`: the author whose removals are in the trash; empty for callers without a login'
})

/** An item of `GET /health/activity`. */
const activitySlotJson = object<ActivitySlot>({
  start: field('time', { ...timeOrZero, schema: text.schema }),
  pins: field('pins', integer),
  copies: field('copies', integer)
})
describeFields(activitySlotJson, {
  time: 'when the ten minutes begin',
  pins: 'pins that were added',
  copies: 'copies that have become complete'
})

export const activityJson = list(activitySlotJson)

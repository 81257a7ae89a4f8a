/** What `health` says about the data that only one member has. */
import { z } from 'zod'
import { counted } from '../../../src/text/counted.ts'
import { peerNames } from '../../../src/text/name-lists.ts'

export const localContent = z.object({
  /** 1 if the present root of MFS has no complete pin. */
  mfs: z.number(),
  pins: z.number(),
  /** Those of `pins` whose CIDs are in the trash, with one of the CIDs. */
  removed: z.object({ count: z.number(), example: z.string() }).optional(),
  keys: z.number(),
  kubo: z.string()
})
export type LocalContent = z.infer<typeof localContent>
type Member = LocalContent & { readonly name: string; readonly isAnswering: boolean }

/** Each counted pin costs a call to Kubo. */
export const countedMax = 100

export function localContentNotes(members: readonly Member[]): readonly string[] {
  const answering = members.filter(({ isAnswering }) => isAnswering)
  return [...silentNotes(members.filter(({ isAnswering }) => !isAnswering)), ...removedNotes(answering), ...replicationNotes(answering)]
}

function silentNotes(members: readonly Member[]): readonly string[] {
  const { mfs, pins, keys } = describe(members)
  const found = [mfs && `files in ${mfs}`, pins, keys].filter(Boolean)
  if (found.length === 0) return []
  const restore = mfs ? ' If an earlier version of the files was pinned, docs/applications.md says how to restore it.' : ''
  return [`Some data is only on machines that do not answer, by their last reports: ${found.join('; ')}. Keep their disks.${restore}`]
}

function removedNotes(members: readonly Member[]): readonly string[] {
  const keeping = members.filter(({ removed }) => removed !== undefined)
  const [first] = keeping
  if (first?.removed === undefined) return []
  const pins = manualPins(keeping, ({ removed }) => removed?.count ?? 0)
  return [
    `Content that was removed from the cluster is still kept by ${pins}. Unless another program needs such a pin, remove it from Kubo, and before any import: "ipfs pin rm ${first.removed.example}" on ${first.name}. With flotilla.take_over_pins, a peer removes later ones itself.`
  ]
}

function replicationNotes(members: readonly Member[]): readonly string[] {
  const { mfs, pins, keys } = describe(members)
  const kubos = new Set(members.filter(unremovedPins).map(({ kubo }) => kubo))
  const source = kubos.size === 1 ? [...kubos].join() : 'KUBO_ADDRESS'
  const sentences = [
    mfs && `Files in ${mfs}: "flotilla pin add $(ipfs files stat --hash /)", or have Kubo pin each change, as in docs/applications.md.`,
    pins && `${pins.replace(/^at/, 'At')}: "flotilla state import --keep-existing --from ${source}".`,
    keys && `${keys}: "ipfs key export KEY", "ipfs key rm KEY", "flotilla name import KEY KEY.key", then "flotilla name set KEY CID".`,
    // An import would bring back the uploads that such a program has deleted.
    pins &&
      'If a program adds content at Kubo before it pins it in the cluster, manual pins may be content that it has unpinned: remove those from Kubo instead, and set flotilla.take_over_pins.',
    pins && 'They may also be unpinned content if a peer has started with an empty folder beside its old Kubo: remove those too.'
  ].filter(Boolean)
  return sentences.length === 0
    ? []
    : [`Some data is on one machine only. To replicate it, run these commands there. ${sentences.join(' ')}`]
}

/** Such as `2 IPNS keys on a, b`; empty for a kind that none of the members has. */
function describe(members: readonly Member[]): Record<'mfs' | 'pins' | 'keys', string> {
  const withMfs = members.filter(({ mfs }) => mfs > 0)
  const withPins = members.filter(unremovedPins)
  const withKeys = members.filter(({ keys }) => keys > 0)
  const keys = withKeys.reduce((sum, member) => sum + member.keys, 0)
  return {
    mfs: withMfs.length > 0 ? `MFS on ${peerNames(withMfs)}` : '',
    pins: withPins.length > 0 ? manualPins(withPins, unremovedPins) : '',
    keys: withKeys.length > 0 ? `${counted(keys, 'IPNS key')} on ${peerNames(withKeys)}` : ''
  }
}

function manualPins(members: readonly Member[], countOf: (member: Member) => number): string {
  const total = members.reduce((sum, member) => sum + countOf(member), 0)
  return `${members.some(({ pins }) => pins >= countedMax) ? 'at least ' : ''}${counted(total, 'manual pin')} on ${peerNames(members)}`
}

function unremovedPins({ pins, removed }: LocalContent): number {
  return pins - (removed?.count ?? 0)
}

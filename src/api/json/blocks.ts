/** Questions about blocks, and their answers, as JSON of the REST API. */
import { type FoundBlock, type MissingBlock, missingKinds, type WantedBlock, wantedMax } from '../../blocks/types.ts'
import type { Cid } from '../../types.ts'
import { component, serverOnly } from '../descriptions.ts'
import { converted, field, object, onlyField, optional } from './fields.ts'
import { choice, cid, flag, list, requiredList, text } from './values.ts'

const wantedBlockJson = object<{ readonly cid: Cid; readonly root?: Cid }>({ cid: field('cid', cid), root: optional('root', cid) })
component(wantedBlockJson, 'WantedBlock', undefined, { root: 'a pin that contains the block; its holders are asked first' })

export const wantedBlocksJson = converted(onlyField('blocks', requiredList(wantedBlockJson)), {
  read: (blocks): readonly WantedBlock[] => blocks.map(({ cid, root = cid }) => ({ cid, root })),
  write: blocks => blocks
})

export const blockCidsJson = onlyField('cids', requiredList(cid))

const kind = choice(missingKinds, 'unreachable')

export const missingBlockJson = object<Omit<MissingBlock, 'isReplaceable'>>({
  cid: field('cid', cid),
  kind: field('missing', kind),
  reason: field('reason', text)
})
component(missingBlockJson, 'MissingBlock', 'A block that cannot be had or stored.')

export const blockFindingJson = converted(
  object<Pick<FoundBlock, 'cid'> & Partial<FoundBlock & MissingBlock>>({
    cid: field('cid', cid),
    links: optional('links', list(cid)),
    kind: optional('missing', kind),
    reason: optional('reason', text),
    isReplaceable: optional('replaceable', flag)
  }),
  {
    read: ({ cid, links, kind = 'unreachable', reason = '', ...rest }): FoundBlock | MissingBlock =>
      links ? { cid, links } : { cid, kind, reason, ...rest },
    write: finding => finding
  }
)
component(blockFindingJson, 'BlockFinding', 'A block that a Kubo has, or cannot take.', {
  cid: 'in version 1',
  links: 'the CIDs that it links to, if the Kubo has it intact',
  missing: 'instead of `links`: why the block cannot be used',
  replaceable: 'a write will overwrite the bad bytes'
})

export const refusedBlocksJson = onlyField('refused', list(missingBlockJson))

export const blockListLimit = serverOnly({
  bytesMax: 1 << 20,
  tooLong: `the body is too long: one call can ask for at most ${wantedMax} blocks`
})

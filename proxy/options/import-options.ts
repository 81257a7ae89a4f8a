/** The options of an import. */
import { z } from 'zod'
import { invalid } from '../../src/errors.ts'
import type { ImportOptions } from '../../src/types.ts'
import { flag, oneOf } from './kinds.ts'
import { lazy, type OutputOf } from './lazy-schema.ts'
import { copies } from './pin-options.ts'

export const importOptions = lazy(() =>
  z.object({
    existing: oneOf(['replace', 'replace-all', 'keep', 'factors']).meta({
      description:
        'what happens to existing pins: `replace` the fields that a line states; `replace-all`, so that pins may also end earlier than now; `keep`; `factors`, which sets only `replication-min` and `replication-max`',
      absent: '`replace`'
    }),
    fill: flag().meta({
      description: '`true`: a new pin gets holders up to its maximum, beside those that it names',
      absent: 'named holders are enough if they reach the minimum'
    }),
    'replication-min': copies().meta({ description: 'for all pins; both or none', absent: 'those of each pin' }),
    'replication-max': copies().meta({ description: 'for all pins; both or none', absent: 'those of each pin' })
  })
)

/** @throws ClusterError `invalid` */
export function importOptionsOf(asked: OutputOf<typeof importOptions>): ImportOptions {
  const { existing, fill, 'replication-min': replicationMin, 'replication-max': replicationMax } = asked
  if ((replicationMin === undefined) !== (replicationMax === undefined))
    throw invalid('replication-min and replication-max of an import go together: give both or none')
  if (existing === 'factors' && replicationMin === undefined) throw invalid('existing=factors needs replication-min and replication-max')
  return {
    ...(existing === 'factors' ? { existing: 'keep', setsFactors: true } : existing && { existing }),
    ...(fill && { isFilling: true }),
    ...(replicationMin !== undefined && { replicationMin }),
    ...(replicationMax !== undefined && { replicationMax })
  }
}

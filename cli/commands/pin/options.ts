/** Options of the commands that make pins. */

import type { Argv } from 'yargs'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid } from '../../../src/errors.ts'
import type { PinOptions } from '../../../src/types.ts'
import { membersNamed } from '../../members.ts'
import { parseExpiry, parseMetadata } from '../../option-values.ts'

/** Options of every new pin. */
export interface PinArguments {
  readonly name?: string | undefined
  readonly replicationMin?: number | undefined
  readonly replicationMax?: number | undefined
  readonly expireIn?: string | undefined
  readonly meta?: readonly string[] | undefined
  readonly allocations?: string | undefined
}

export function withPinOptions<T>(parser: Argv<T>, nameMeaning = 'Name of the pin') {
  return withExpiry(parser.option('name', { type: 'string', describe: nameMeaning }))
    .option('replication-min', { type: 'number', alias: 'rmin', describe: 'Minimum number of copies; -1 means every peer' })
    .option('replication-max', { type: 'number', alias: 'rmax', describe: 'Maximum number of copies; -1 means every peer' })
    .option('meta', { type: 'string', array: true, nargs: 1, describe: 'Metadata of the pin, as key=value; can be repeated' })
    .option('allocations', {
      type: 'string',
      alias: 'allocs',
      describe:
        'Peers that should hold the copies: names or ids, separated by commas. An unavailable or full peer is replaced by another. No effect on a pin that is on every peer: see --rmax'
    })
}

export function withExpiry<T>(parser: Argv<T>) {
  return parser.option('expire-in', {
    type: 'string',
    alias: 'expire-at',
    describe:
      'Unpin after a duration (12h, 3d, 2w), at a time (2027-05-11T10:00:00Z), or at the end of a day in the local time zone (2027-05-11)'
  })
}

/** @throws ClusterError `invalid` */
export function pinOptionsOf({ name, replicationMin, replicationMax, expireIn, meta }: PinArguments): PinOptions {
  for (const factor of [replicationMin, replicationMax]) {
    if (factor !== undefined && (!Number.isInteger(factor) || factor < -1 || factor === 0)) {
      throw invalid('a replication factor is a whole number from 1, or -1 for every peer')
    }
  }
  return {
    ...(name && { name }),
    ...(replicationMin && { replicationMin }),
    ...(replicationMax && { replicationMax }),
    ...(expireIn && parseExpiry('--expire-in', expireIn)),
    ...(meta && { metadata: parseMetadata(meta) })
  }
}

/** The peers of `--allocations`, for the options of a pin. @throws ClusterError `invalid` for a name that no member has */
export async function allocationsOf(client: FlotillaClient, { allocations }: PinArguments): Promise<Pick<PinOptions, 'userAllocations'>> {
  return allocations === undefined ? {} : { userAllocations: await membersNamed(client, allocations) }
}

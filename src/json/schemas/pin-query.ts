/** The JSON of a page of pins, as `../pin-query.ts` writes it. */
import { z } from 'zod'
import { made } from './made.ts'
import { copyJson, pinJson } from './pins.ts'

export const pinsPageJson = made(() =>
  z
    .object({
      pins: z.array(
        pinJson().extend({
          size: z
            .number()
            .min(0)
            .nullable()
            .meta({ description: 'bytes, as the root of the content states them; `null` if no holder knows' }),
          peer_map: z.record(z.string(), copyJson()).meta({ description: 'the status of each copy, by the id of its peer' })
        })
      ),
      total: z.int().min(0).meta({ description: 'number of all pins that match, on all pages' }),
      total_is_exact: z.boolean().meta({ description: '`false`: there are at least `total`' }),
      next: z.string().nullable().meta({ description: 'the `cursor` of the next page; `null` behind the last one' }),
      shortage: z
        .string()
        .optional()
        .meta({ description: 'the option of this name; a peer of version 0.2.0 ignores it, and leaves it out' }),
      cid: z.string().optional().meta({ description: 'the option of this name, likewise' })
    })
    .meta({ id: 'PinsPage', description: 'A part of the pins that match, as a table shows them.' })
)

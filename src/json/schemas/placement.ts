/** The JSON of placements, as `../placement.ts` writes it. */
import { z } from 'zod'
import { made } from './made.ts'
import { cid, peerId } from './texts.ts'

export const placementJson = made(() =>
  z
    .object({
      cid: cid(),
      pinned: z.boolean(),
      replication_factor_min: z.int(),
      replication_factor_max: z.int(),
      problem: z.string().meta({ description: 'why the CID could not be pinned now' }),
      peers: z.array(
        z.object({
          peer: peerId(),
          peername: z.string(),
          chosen: z.boolean(),
          reason: z.string(),
          free_bytes: z.number().nullable(),
          tags: z.record(z.string(), z.string())
        })
      )
    })
    .meta({ id: 'Placement', description: 'Why a pin is on its peers, or where it would go.' })
)

export const planJson = made(() =>
  z
    .object({
      peers: z.array(
        z.object({
          peer: peerId(),
          peername: z.string(),
          gains: z.int().min(0).meta({ description: 'pins that the peer will get from others' }),
          losses: z.int().min(0).meta({ description: 'pins that it will give to others' }),
          staying: z
            .object({
              stuck: z.int().min(0).meta({ description: 'pins that no other peer can take' }),
              named: z.array(cid()).meta({ description: 'the first few of them' }),
              everywhere: z.int().min(0).meta({ description: 'pins that are on every peer, and so stay on this one' })
            })
            .optional()
            .meta({ description: 'only for a peer that is drained: the pins that stay on it' })
        })
      )
    })
    .meta({ id: 'Plan', description: 'How many pins are about to move.' })
)

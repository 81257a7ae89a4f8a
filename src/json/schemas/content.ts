/** The JSON of what brings pins into the cluster: uploads and imports. */
import { z } from 'zod'
import { made } from './made.ts'
import { cid, peerId } from './texts.ts'

export const addedJson = made(() =>
  z
    .object({
      name: z.string().meta({ description: 'path in the upload; empty for the folder around all files' }),
      cid: cid().nullable().meta({ description: '`null` while the file arrives' }),
      bytes: z.int().min(0).optional().meta({ description: 'bytes that have arrived' }),
      size: z.int().min(0).optional().meta({ description: 'bytes with everything inside' }),
      allocations: z.array(peerId()).optional().meta({ description: 'the holders of a pin; missing if every peer is one' })
    })
    .meta({ id: 'Added', description: 'A file or a folder of an upload.' })
)

export const importProgressJson = made(() => {
  const number = () => z.int().min(0)
  return z
    .object({
      pins: number().meta({ description: 'pins that are agreed so far: the sum of the next three' }),
      added: number(),
      replaced: number(),
      unchanged: number(),
      expired: number().optional().meta({ description: 'pins that were left out, because they have ended' }),
      expired_first: z.array(cid()).optional().meta({ description: 'the first three of them' }),
      unknown_fields: z
        .array(z.string())
        .optional()
        .meta({ description: 'fields of the pins that this version does not know, and has left out' }),
      done: z.boolean()
    })
    .meta({ id: 'ImportProgress' })
})

/** The JSON of published pinsets, as `../publications.ts` writes it. */
import { z } from 'zod'
import { made } from './made.ts'
import { cid, instantText } from './texts.ts'

const whole = () => z.int().min(0)

const copies = () =>
  z
    .object({
      followers: whole().meta({ description: 'followers that reported in the last three days' }),
      proven: whole().meta({ description: 'those who have lately shown random blocks of their pins: only their copies count' }),
      silent: whole().meta({ description: 'others who had shown blocks, but have not reported for an hour: their copies do not count' }),
      failed: whole().meta({ description: 'those who could not' }),
      space: z.number().meta({ description: 'bytes that they all give, as they say' }),
      least: whole().meta({ description: 'copies of the pin with the fewest' }),
      alone: whole().meta({ description: 'pins of which no follower has a copy' }),
      alone_named: z.array(cid()).meta({ description: 'the first few of these' }),
      reported: z.string().meta({ description: 'when the latest report came; empty: none came since the answering peer started' }),
      settling: z
        .boolean()
        .meta({ description: 'whether the answering peer has just started, so that more followers may report within two minutes' })
    })
    .meta({ description: 'copies that followers hold, as far as the answering peer knows' })

export const publicationJson = made(() =>
  z
    .object({
      name: z.string(),
      link: z.string().meta({ description: 'what a follower types: `flotilla follow LINK`' }),
      prefix: z.string().meta({ description: 'the beginning of the names of its pins; empty: all pins' }),
      metadata: z.record(z.string(), z.string()).meta({ description: 'metadata that its pins have' }),
      names: z.boolean().meta({ description: 'whether the list has the names of the pins' }),
      created: instantText(),
      created_by: z.string().meta({ description: 'the user or the token that published it' }),
      published: z.string().meta({ description: 'when the present list was signed; empty: there is none yet' }),
      pins: whole().meta({ description: 'pins in the present list' }),
      bytes: z.number(),
      waiting: whole().meta({ description: 'pins that are left out until their sizes are known' }),
      error: z.string().meta({ description: 'why the list cannot be renewed now; empty: it can' }),
      progress: z
        .object({ done: whole(), pins: whole() })
        .optional()
        .meta({ description: 'how many of all pins are done, while a list is made from all of them' }),
      copies: copies()
    })
    .meta({ id: 'Publication', description: 'A published pinset.' })
)

export const outsideCopiesJson = made(() =>
  z
    .object({
      listed: z.boolean().meta({ description: 'whether the pin is in a published list' }),
      copies: whole().meta({ description: 'followers who hold it, and have lately shown random blocks of their pins' }),
      reported: z
        .string()
        .meta({ description: 'when the latest report of a follower came; empty: none came since the answering peer started' })
    })
    .meta({ id: 'OutsideCopies', description: 'Copies of a pin that followers hold.' })
)

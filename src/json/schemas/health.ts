/** The JSON of the state of the cluster and of its Kubos. */
import { z } from 'zod'
import { eventKinds, machineDuties, statuses, urgencies } from '../../types.ts'
import { made } from './made.ts'
import { cid, instantText, peerId } from './texts.ts'

const number = () => z.int().min(0)

export const peerHealthJson = made(() =>
  z
    .object({
      id: peerId(),
      name: z.string(),
      role: z.enum(['leader', 'follower', 'candidate', 'learner', 'unreachable']),
      is_voter: z.boolean(),
      lag_entries: number().nullable().meta({ description: 'agreed changes that the peer has not applied yet' }),
      applied_index: number().nullable(),
      state_hash: z.string().meta({ description: 'the same on all peers with the same `applied_index`' }),
      free_bytes: z.number().nullable(),
      queued: number(),
      pinning: number(),
      failed: number(),
      pinned: number(),
      kubo_error: z.string().meta({ description: 'why its Kubo does not answer' }),
      inspection_age_ms: z.number().nullable().meta({ description: 'within this time, the blocks of all its pins were checked' }),
      records_age_ms: z.number().nullable().meta({ description: 'time since its records were compared with its Kubo' }),
      silent_ms: z.number().meta({ description: 'time since its last message' }),
      duty: z.enum(machineDuties).optional(),
      tags: z.record(z.string(), z.string()).optional()
    })
    .meta({ id: 'PeerHealth' })
)

export const problemJson = made(() =>
  z
    .object({
      id: z.string().meta({ description: 'the same on all peers, and each time that the problem comes' }),
      code: z.string().meta({ description: 'the kind of the problem, which never changes' }),
      urgency: z.enum(urgencies).meta({
        description: '`act`: a person has to act; `mending`: the cluster mends it by itself; `later`: it can wait'
      }),
      since: instantText(),
      peers: z.array(peerId()).meta({ description: 'the peers that have it; empty if it concerns the whole cluster' }),
      figures: z.record(z.string(), z.number()),
      text: z.string().meta({ description: 'what is wrong' }),
      help: z
        .array(z.object({ text: z.string(), command: z.string().optional() }))
        .meta({ description: 'what helps, or what happens by itself, with the command if there is one' })
    })
    .meta({ id: 'Problem', description: 'One thing that is wrong.' })
)

export const overviewJson = made(() =>
  z
    .object({
      cluster_id: z.string(),
      answered_by: peerId(),
      leader: peerId().nullable(),
      term: number(),
      voters: number(),
      voters_reached: number(),
      peers: z.array(peerHealthJson()),
      pins: number().meta({ description: 'number of agreed pins' }),
      copies: z.partialRecord(z.enum(statuses), number()).meta({ description: 'number of copies in each status' }),
      problems: z.array(z.string()).meta({ description: 'what is wrong, in sentences, the worst first; empty if nothing is' }),
      problem_details: z.array(problemJson()).optional().meta({ description: 'the same problems as data, in the same order' }),
      notes: z.array(z.string()).optional().meta({ description: 'what is worth knowing but no problem, in sentences' })
    })
    .meta({ id: 'Overview', description: 'The state of the whole cluster.' })
)

export const eventJson = made(() =>
  z
    .object({
      timestamp: instantText(),
      peer: peerId(),
      peername: z.string(),
      kind: z.enum(eventKinds).meta({ description: '`decision`, or `alert_begins` and `alert_ends` for a problem' }),
      text: z.string(),
      id: z.string().optional().meta({ description: 'the same whichever peer is asked' }),
      author: z.object({ name: z.string(), address: z.string() }).optional().meta({ description: 'who asked for the change' }),
      problem: z.object({ id: z.string(), code: z.string(), since: instantText() }).optional()
    })
    .meta({ id: 'Event', description: 'What a peer has decided or noticed.' })
)

const metricFields = () => ({
  name: z.string(),
  peer: peerId(),
  value: z.string().meta({ description: 'a number or a JSON document, depending on the name' }),
  expire: z.number().meta({ description: 'nanoseconds since 1970' }),
  valid: z.boolean(),
  weight: z.number(),
  partitionable: z.boolean(),
  received_at: z.number().meta({ description: 'nanoseconds since 1970' })
})

export const metricsJson = made(() => z.array(z.object(metricFields()).meta({ id: 'Metric' })))

export const alertsJson = made(() => z.array(z.object({ ...metricFields(), triggered_at: instantText() }).meta({ id: 'Alert' })))

export const graphJson = made(() => {
  const links = () => z.record(z.string(), z.array(z.string()))
  return z
    .object({
      cluster_id: peerId().meta({ description: 'the peer that answers' }),
      id_to_peername: z.record(z.string(), z.string()),
      ipfs_links: links(),
      cluster_links: links(),
      cluster_trust_links: z.record(z.string(), z.boolean()),
      cluster_to_ipfs: z.record(z.string(), z.string())
    })
    .meta({ id: 'Graph', description: 'Which peers and which of their Kubos are connected.' })
})

export const repositorySizeJson = made(() => {
  const size = () => z.string().regex(/^\d+$/)
  return z
    .object({
      peer: peerId(),
      repo_bytes: size(),
      max_bytes: size().meta({ description: '2^64 - 1 is no limit' }),
      objects: size().meta({ description: '0 if they were not counted' }),
      error: z.string().meta({ description: 'why the sizes are missing' })
    })
    .meta({ id: 'RepositorySize', description: 'The size of a Kubo repository. Numbers are text, because they can be very large.' })
})

export const collectedJson = made(() =>
  z
    .object({ peer: peerId(), cid: cid().nullable(), error: z.string() })
    .meta({ id: 'Collected', description: 'A block that was removed, or without a `cid` an error.' })
)

export const collectionJson = made(() =>
  z
    .object({
      peer_map: z.record(
        z.string(),
        z.object({
          peer: peerId(),
          peername: z.string(),
          keys: z.array(z.object({ key: cid().nullable(), error: z.string().optional() })),
          error: z.string().optional()
        })
      )
    })
    .meta({ id: 'Collection', description: 'The blocks that each peer has removed.' })
)

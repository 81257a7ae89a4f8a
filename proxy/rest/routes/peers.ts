/** Routes for membership: members, invitations, duties, and the network secret. */

import { z } from 'zod'
import { balancePlanJson, lastBalanceJson } from '../../../src/api/balance.ts'
import { balanceStatusJson } from '../../../src/api/json/balance-status.ts'
import { describedObject, field } from '../../../src/api/json/fields.ts'
import { invitationJson, newInvitationJson } from '../../../src/api/json/invitations.ts'
import { peerInfoJson, versionJson } from '../../../src/api/json/peers.ts'
import { planJson } from '../../../src/api/json/placement.ts'
import { secretStatusJson } from '../../../src/api/json/secret.ts'
import { list, peerId } from '../../../src/api/json/values.ts'
import { parseDuration, parsePeerId } from '../../../src/text/codec.ts'
import { machineDuties } from '../../../src/types.ts'
import { sendLines } from '../../http/reply.ts'
import { lazy } from '../lazy-schema.ts'
import { count, flag, parsed } from '../options/kinds.ts'
import { memberNamedIn } from '../peer-adding.ts'
import { type RestRoute, route } from '../route.ts'

const removalOptions = lazy(() =>
  z.object({ force: flag().meta({ description: '`true`: also if the majority or the last copy of a pin is lost' }) })
)
const removalErrors = { 409: 'the majority or the last copy of a pin would be lost' } as const

const planOptions = lazy(() =>
  z.object({ drained: parsed(parsePeerId).meta({ description: 'the id of a peer: as if it were drained', absent: 'as things are' }) })
)

const balanceOptions = lazy(() =>
  z.object({
    'include-older': flag().meta({
      description: '`true`: also imported pins and those of flotilla 0.2.0, which may have been placed by hand'
    })
  })
)

const dutyOptions = lazy(() =>
  z.object({
    duty: z.enum(machineDuties).meta({
      description:
        '`cordoned`: no new pins; `drained`: its pins also move to others; `maintenance`: its pins are not copied to others for a time; `full` ends all of these'
    }),
    for: parsed(parseDuration).meta({ description: 'length of the `maintenance`, such as `2h`', examples: ['2h'] }),
    'for-ms': count().meta({ description: 'the same in milliseconds, which a peer of version 0.2.0 understands too' })
  })
)

const inviteOptions = lazy(() =>
  z.object({
    for: parsed(parseDuration).meta({ description: 'the time for which it is valid, such as `48h`', absent: 'a day', examples: ['48h'] }),
    peer: parsed(parsePeerId).meta({
      description: 'the id of the only peer that may use it; a removed peer can return only in this way',
      absent: 'any peer'
    }),
    line: flag().meta({
      description: '`true`: also the whole text for `flotilla init --join`. It has the secret of the cluster, so treat it as a password'
    })
  })
)

const replaceOptions = lazy(() => z.object({ 'keep-old': flag().meta({ description: '`true`: the old secret stays valid' }) }))

export const peerRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/id',
    right: 'read',
    summary: 'shows the peer that answers',
    answers: peerInfoJson,
    answer: async ({ api, signal }) => peerInfoJson.write(await api.id({ signal }))
  }),
  route({
    method: 'GET',
    path: '/version',
    right: 'read',
    summary: 'shows the version of the peer that answers',
    answers: versionJson,
    answer: async ({ api, signal }) => versionJson.write(await api.version({ signal }))
  }),
  route({
    method: 'GET',
    path: '/peers',
    right: 'read',
    summary: 'lists the members',
    answers: peerInfoJson,
    isStream: true,
    answer: ({ api, signal, reader }, reply) => sendLines(reply, api.peers({ signal, reader }), peerInfoJson.write)
  }),
  route({
    method: 'POST',
    path: '/peers',
    right: 'administer',
    summary: 'shows a member, or how to join',
    body: { type: 'application/json', description: 'the id of the peer', schema: describedObject([field('peer_id', peerId)]) },
    answers: peerInfoJson,
    errors: { 409: 'the peer is no member; the message says how it joins' },
    answer: async ({ api, body, signal }) => peerInfoJson.write(await memberNamedIn(body, api, { signal }))
  }),
  route({
    method: 'DELETE',
    path: '/peers/self',
    right: 'administer',
    summary: 'has the peer that answers leave the cluster',
    query: removalOptions,
    errors: removalErrors,
    answer: ({ api, options, signal }) => api.leave({ force: options.force, signal })
  }),
  route({
    method: 'DELETE',
    path: '/peers/:peer',
    right: 'administer',
    summary: 'removes a peer from the cluster',
    query: removalOptions,
    errors: removalErrors,
    answer: ({ api, params, options, signal }) => api.removePeer(parsePeerId(params.peer ?? ''), { force: options.force, signal })
  }),
  route({
    method: 'GET',
    path: '/peers/plan',
    right: 'administer',
    summary: 'counts the pins that are about to move',
    query: planOptions,
    answers: planJson,
    answer: async ({ api, options, signal }) => planJson.write(await api.plan({ drained: options.drained, signal }))
  }),
  route({
    method: 'POST',
    path: '/peers/:peer/duty',
    right: 'administer',
    summary: 'sets the duty of a member',
    query: dutyOptions,
    errors: { 409: 'a member runs a version that does not support it' },
    answer: ({ api, params, options, signal }) =>
      api.setDuty(parsePeerId(params.peer ?? ''), options.duty, { forMs: options.for ?? options['for-ms'], signal })
  }),
  route({
    method: 'GET',
    path: '/balance',
    right: 'read',
    summary: 'shows the running balance, or the last one',
    answers: lastBalanceJson,
    answer: async ({ api, signal }) => lastBalanceJson.write(await api.balance({ signal }))
  }),
  route({
    method: 'GET',
    path: '/balance/plan',
    right: 'administer',
    summary: 'shows what a balance would move',
    query: balanceOptions,
    answers: balancePlanJson,
    errors: { 409: 'a balance is running, or a member runs a version that does not support it' },
    answer: async ({ api, options, signal }) =>
      balancePlanJson.write(await api.planBalance({ includesOlder: options['include-older'], signal }))
  }),
  route({
    method: 'POST',
    path: '/balance',
    right: 'administer',
    summary: 'starts to move copies from full peers to empty ones',
    query: balanceOptions,
    answers: balanceStatusJson,
    errors: { 409: 'a balance is running, the disks are even, or a member runs a version that does not support it' },
    answer: async ({ api, options, signal }) =>
      balanceStatusJson.write(await api.startBalance({ includesOlder: options['include-older'], signal }))
  }),
  route({
    method: 'DELETE',
    path: '/balance',
    right: 'administer',
    summary: 'stops the running balance',
    errors: { 409: 'no balance is running' },
    answer: ({ api, signal }) => api.stopBalance({ signal })
  }),
  route({
    method: 'GET',
    path: '/invitations',
    right: 'administer',
    summary: 'lists the invitations',
    answers: list(invitationJson),
    answer: async ({ api, signal }) => (await api.invitations({ signal })).map(invitationJson.write)
  }),
  route({
    method: 'POST',
    path: '/invitations',
    right: 'administer',
    summary: 'makes an invitation for one more peer',
    query: inviteOptions,
    answers: newInvitationJson,
    errors: { 409: 'a member runs a version without invitations' },
    answer: async ({ api, options, signal }) =>
      newInvitationJson.write(await api.invite({ forMs: options.for, peer: options.peer, withLine: options.line, signal }))
  }),
  route({
    method: 'DELETE',
    path: '/invitations/:id',
    right: 'administer',
    summary: 'revokes an invitation',
    errors: { 409: 'there is no such invitation, or it was used' },
    answer: ({ api, params, signal }) => api.revokeInvitation(params.id ?? '', { signal })
  }),
  route({
    method: 'GET',
    path: '/secret/status',
    right: 'administer',
    summary: 'shows how far the replacement of the network secret is',
    answers: secretStatusJson,
    answer: async ({ api, signal }) => secretStatusJson.write(await api.secretStatus({ signal }))
  }),
  route({
    method: 'POST',
    path: '/secret/replace',
    right: 'administer',
    summary: 'replaces the network secret',
    query: replaceOptions,
    answers: secretStatusJson,
    errors: { 409: 'a member cannot take part; the old secret stays valid' },
    answer: async ({ api, options, signal }) => secretStatusJson.write(await api.replaceSecret({ keepOld: options['keep-old'], signal }))
  }),
  route({
    method: 'POST',
    path: '/secret/end-old',
    right: 'administer',
    summary: 'ends the old network secret',
    answers: secretStatusJson,
    errors: { 409: 'a member still needs the old secret' },
    answer: async ({ api, signal }) => secretStatusJson.write(await api.endOldSecret({ signal }))
  })
]

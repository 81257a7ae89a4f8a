/** The declarations of the calls in `core.ts`. Their codecs are in `json/`. */

import { wantedMax } from '../blocks/types.ts'
import { parseCid, parsePeerId } from '../text/codec.ts'
import type { CoreApi } from './core.ts'
import type { Declarations } from './declaration.ts'
import { doc } from './descriptions.ts'
import { blockCidsJson, blockFindingJson, blockListLimit } from './json/blocks.ts'
import { invitationJson, newInvitationJson } from './json/invitations.ts'
import { eventJson } from './json/monitoring.ts'
import { overviewJson } from './json/overview.ts'
import { peerInfoJson, versionJson } from './json/peers.ts'
import { pinJson, pinProgressJson, pinStatusJson } from './json/pins.ts'
import { placementJson, planJson } from './json/placement.ts'
import { activityJson } from './json/problems.ts'
import { collectedJson, repositorySizeJson } from './json/repositories.ts'
import { requestJson } from './json/requests.ts'
import { secretStatusJson } from './json/secret.ts'
import { shortageJson } from './json/shortage.ts'
import { list } from './json/values.ts'
import * as param from './params.ts'

const cid = param.path('cid', parseCid)
const force = param.flag('force', doc('`true`: even if that loses the majority, or the last copy of a pin'))
const which = param.oneOf(
  'which',
  ['all', 'local', 'others'],
  doc('the peers that are asked: `all`, `local` for the one that answers, or `others`', { absent: '`all`' })
)
export const kuboPeer = param.parsed('peer', parsePeerId, doc('the member whose Kubo is meant', { absent: 'the answering peer' }))

export const coreCalls: Declarations<CoreApi> = {
  // ---- pins ----

  pin: { route: null, optionsAt: 1, right: 'pin', customers: 'filtered', isSigned: true },
  unpin: { route: null, optionsAt: 1, right: 'pin', customers: 'scoped', isSigned: true, takesRight: true },
  changePins: { route: null, optionsAt: 1, right: 'pin', customers: 'scoped', isSigned: true, hasEndlessInput: true },
  allocations: { route: null, optionsAt: 0, right: 'read', customers: 'filtered' },
  pinPages: { route: null, optionsAt: 0, right: 'read', customers: 'filtered' },
  requested: { route: null, optionsAt: 0, right: 'read', customers: 'filtered' },
  exportState: { route: null, optionsAt: 0, right: 'read', customers: 'filtered' },
  importPins: { route: null, optionsAt: 1, right: 'administer', customers: 'refused', isSigned: true, hasEndlessInput: true },
  // Resolving makes Kubo fetch blocks that no quota counts, so it is only for administrators.
  resolve: { route: null, optionsAt: 1, right: 'administer', customers: 'refused' },
  allocation: {
    route: 'GET /allocations/:cid',
    doc: doc('shows a pin', { id: 'allocation', errors: { 404: 'the CID is not pinned' } }),
    right: 'read',
    customers: 'filtered',
    args: [cid],
    options: { consistency: param.consistency },
    returns: pinJson,
    client: { needsPin: true }
  },
  requests: {
    route: 'GET /pins/:cid/requests',
    doc: doc('lists who wants a CID, the oldest request first', { id: 'requests', errors: { 404: 'the CID is not pinned' } }),
    right: 'read',
    customers: 'scoped',
    args: [cid],
    options: { consistency: param.consistency },
    returns: list(requestJson)
  },
  explain: {
    route: 'GET /pins/:cid/placement',
    doc: doc('explains which peers hold a pin', { id: 'explain' }),
    right: 'read',
    customers: 'filtered',
    args: [cid],
    options: { network: param.flag('network', doc('`true`: also checks whether other nodes can fetch it, for up to 25 s')) },
    returns: placementJson,
    client: { needsPin: true }
  },

  // ---- copies ----

  statuses: { route: null, optionsAt: 0, right: 'read', customers: 'filtered' },
  status: {
    route: 'GET /pins/:cid',
    doc: doc('shows the status of a CID on each peer', { id: 'status' }),
    right: 'read',
    customers: 'filtered',
    args: [cid],
    options: {
      local: param.local,
      consistency: param.consistency,
      manual: param.flag(
        'manual',
        doc('`true`: if the CID is not pinned, asks the Kubos for manual pins of it; ignored for a token with a prefix')
      )
    },
    returns: pinStatusJson
  },
  follow: {
    route: 'GET /pins/:cid/progress',
    doc: doc('reports the progress of a pin until it has enough copies', {
      id: 'follow',
      errors: { 404: 'the CID is not pinned', 409: 'fewer members than the minimum are holders' }
    }),
    right: 'read',
    customers: 'filtered',
    isEndless: true,
    args: [cid],
    options: {
      until: param.oneOf(
        'until',
        ['min', 'all'],
        doc('`min` waits for the minimum of copies, `all` for every holder', { absent: '`min`' })
      ),
      awaitsAvailable: param.flag(
        'available',
        doc('`true`: also waits for every holder that can take a copy now', {
          absent: 'without `until`, whether `flotilla.pin_wait` is `available`'
        })
      )
    },
    yields: pinProgressJson,
    client: { endsWithDone: true }
  },
  recover: {
    route: 'POST /pins/:cid/recover',
    doc: doc('checks and repairs a pin on its holders', { id: 'recover', errors: { 404: 'the CID is not pinned' } }),
    right: 'pin',
    customers: 'filtered',
    args: [cid],
    options: { local: param.local },
    returns: pinStatusJson,
    client: { isRepeatable: true }
  },
  recoverAll: {
    route: 'POST /pins/recover',
    doc: doc('repairs all pins', { id: 'recover_all' }),
    right: 'pin',
    customers: 'filtered',
    options: {
      local: param.local,
      scrub: param.oneOf(
        'scrub',
        ['background', 'full', 'none'],
        doc('how all blocks are checked: in the `background`, at `full` speed, or not at all with `none`', {
          absent: '`background`',
          isOurs: true
        })
      )
    },
    yields: pinStatusJson
  },
  cancel: {
    route: 'DELETE /pins/:cid/operation',
    doc: doc('stops fetching a pin', { id: 'cancel', errors: { 404: 'the CID is not pinned' } }),
    right: 'pin',
    customers: 'filtered',
    args: [cid],
    options: { local: param.local },
    returns: pinStatusJson,
    client: { isRepeatable: true }
  },

  // ---- blocks and repositories ----

  readBlocks: { route: null, optionsAt: 1, right: 'read', customers: 'filtered' },
  // No quota counts blocks without a pin, so only administrators may write them.
  writeBlocks: { route: null, optionsAt: 1, right: 'administer', customers: 'refused' },
  findBlocks: {
    route: 'POST /blocks/find',
    doc: doc('tells which blocks the Kubo of a member has, with their links', { id: 'find_blocks' }),
    right: 'read',
    customers: 'refused',
    args: [param.jsonBody(blockCidsJson, blockListLimit, doc(`up to ${wantedMax} CIDs`))],
    options: { peer: kuboPeer },
    isStrict: true,
    yields: blockFindingJson
  },
  repositories: {
    route: 'GET /ipfs/repositories',
    doc: doc('shows the size of each Kubo repository'),
    right: 'read',
    customers: 'refused',
    options: {
      which,
      sizeOnly: param.flag('size-only', doc('`true`: does not count objects')),
      limitMs: param.count('limit-ms', doc('the longest time for one Kubo', { absent: 'a minute' }))
    },
    yields: repositorySizeJson
  },
  collectGarbage: {
    route: 'POST /ipfs/garbage',
    doc: doc('removes unpinned content, and lists it meanwhile'),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    options: { which },
    yields: collectedJson,
    client: { isLong: true, mayPause: true }
  },

  // ---- health ----

  overview: {
    route: 'GET /health/overview',
    doc: doc('shows the state of the whole cluster'),
    right: 'read',
    customers: 'filtered',
    returns: overviewJson
  },
  shortage: {
    route: 'GET /health/pins',
    doc: doc('counts the pins that have too few copies now'),
    right: 'read',
    customers: 'filtered',
    returns: shortageJson
  },
  activity: {
    route: 'GET /health/activity',
    doc: doc('counts new pins and copies of the last day'),
    right: 'read',
    customers: 'filtered',
    returns: activityJson
  },
  events: {
    route: 'GET /events',
    doc: doc('lists what the peers have decided or noticed'),
    right: 'read',
    customers: 'filtered',
    isEndless: true,
    options: {
      limit: param.count('limit', doc('only the newest ones', { absent: 'about a thousand of each peer' })),
      before: param.text('before', doc('only events before the one with this `id`, or before a time: for the next page')),
      follow: param.flag('follow', doc('`true`: new events follow'))
    },
    yields: eventJson,
    client: { mayPause: true }
  },

  // ---- members ----

  setDuty: { route: null, optionsAt: 2, right: 'administer', customers: 'refused', isSigned: true },
  id: {
    route: 'GET /id',
    doc: doc('shows the peer that answers'),
    right: 'read',
    customers: 'filtered',
    returns: peerInfoJson
  },
  version: {
    route: 'GET /version',
    doc: doc('shows the version of the peer that answers'),
    right: 'read',
    customers: 'unfiltered',
    returns: versionJson
  },
  peers: {
    route: 'GET /peers',
    doc: doc('lists the members'),
    right: 'read',
    customers: 'refused',
    yields: peerInfoJson,
    takesReader: true
  },
  leave: {
    route: 'DELETE /peers/self',
    doc: doc('has the peer that answers leave the cluster', { errors: { 409: 'the majority or the last copy of a pin would be lost' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    options: { force },
    client: { isLong: true }
  },
  removePeer: {
    route: 'DELETE /peers/:peer',
    doc: doc('removes a peer from the cluster', { errors: { 409: 'the majority or the last copy of a pin would be lost' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [param.path('peer', parsePeerId)],
    options: { force },
    client: { isLong: true }
  },
  plan: {
    route: 'GET /peers/plan',
    doc: doc('counts the pins that are about to move'),
    right: 'administer',
    customers: 'refused',
    options: { drained: param.parsed('drained', parsePeerId, doc('plans as if the peer with this id were drained', { absent: 'none' })) },
    returns: planJson,
    client: { isLong: true }
  },
  invitations: {
    route: 'GET /invitations',
    doc: doc('lists the invitations'),
    right: 'administer',
    customers: 'refused',
    returns: list(invitationJson)
  },
  invite: {
    route: 'POST /invitations',
    doc: doc('makes an invitation for one more peer', { errors: { 409: 'the peer is a member, or too many invitations are open' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    options: {
      forMs: param.duration('for', doc('the time for which it is valid, such as `48h`', { absent: 'a day', examples: ['48h'] })),
      peer: param.parsed(
        'peer',
        parsePeerId,
        doc('the id of the only peer that may use it; a removed peer can return only in this way', { absent: 'any peer' })
      ),
      withLine: param.flag(
        'line',
        doc('`true`: also the whole text for `flotilla init --join`. It has the secret of the cluster, so treat it as a password')
      )
    },
    returns: newInvitationJson
  },
  revokeInvitation: {
    route: 'DELETE /invitations/:id',
    doc: doc('revokes an invitation', { errors: { 409: 'there is no such invitation, or it was used' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [param.path('id', String)]
  },
  secretStatus: {
    route: 'GET /secret/status',
    doc: doc('shows how far the replacement of the network secret is'),
    right: 'administer',
    customers: 'refused',
    returns: secretStatusJson
  },
  replaceSecret: {
    route: 'POST /secret/replace',
    doc: doc('replaces the network secret', { errors: { 409: 'a member cannot take part; the old secret stays valid' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    options: { keepOld: param.flag('keep-old', doc('`true`: the old secret stays valid')) },
    returns: secretStatusJson
  },
  endOldSecret: {
    route: 'POST /secret/end-old',
    doc: doc('ends the old network secret', { errors: { 409: 'a member still needs the old secret' } }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    returns: secretStatusJson
  }
}

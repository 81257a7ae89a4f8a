/** Deny rules, which take content down. A rule names a multihash, so it covers every version and codec of a CID. Times are Unix milliseconds. */

import { ClusterError, invalid } from '../errors.ts'
import type { Abortable } from '../runtime/lifetime.ts'
import { multihashOf, parseCid } from '../text/codec.ts'
import type { Cid, PeerId } from '../types.ts'
import type { Signed } from './call-options.ts'
import type { Declarations } from './declaration.ts'
import { component, describeFields, doc, serverOnly } from './descriptions.ts'
import { type Codec, field, object, objectOf, optional } from './json/fields.ts'
import { choice, cid, count, flag, list, orEmpty, peerId, storedText, text, texts, time } from './json/values.ts'
import * as param from './params.ts'

export const denyRulesMax = 50_000
/** In UTF-16 code units. */
export const denyReasonMax = 500
/** Keepers that one peer names for one rule. */
export const keepersMax = 10

/** Metadata keys of a remainder: the CID of the pin that was taken down, and the number of blocks that a damaged copy could not give. */
export const remainderKeys = { original: 'remainder-of', unreadable: 'remainder-lacks' } as const

export interface DenyRule {
  /** As it was given when the rule was added. */
  readonly cid: Cid
  /** For administrators only. */
  readonly reason: string
  readonly createdAt: number
  /** The user or the token that added the rule; empty if the port needed neither. */
  readonly createdBy: string
}

/** A rule, and how far each member has enforced it. */
export interface ListedDenyRule extends DenyRule {
  /** The first of `kept`, `unknown`, `pending` and `removed` that any member has. */
  readonly state: DenyState
  readonly peers: readonly PeerDenyState[]
}

/**
 * `kept`: something that the cluster never removes has the block. `unknown`: the peer or its Kubo does not answer. `pending`: the peer is
 * still at work. `removed`: Kubo did not have the block at the last check, and the blocks below it were removed.
 */
export const denyStates = ['kept', 'unknown', 'pending', 'removed'] as const
export type DenyState = (typeof denyStates)[number]

export interface PeerDenyState {
  readonly peer: PeerId
  readonly peerName: string
  readonly state: DenyState
  /** Why it is `pending` or `unknown`, as a clause such as "its Kubo does not answer". Otherwise empty. */
  readonly detail: string
  /** Empty unless the state is `kept`. */
  readonly keptBy: readonly Keeper[]
  /** When Kubo was last asked for the block; `null` if it was not since the peer started. */
  readonly checkedAt: number | null
}

export const keeperKinds = ['pin', 'mfs'] as const

/** What keeps a denied block in a Kubo. */
export interface Keeper {
  readonly kind: (typeof keeperKinds)[number]
  /** The CID of the manual pin, or the path in MFS. A path that ends in a slash is a folder in which the block could not be located. */
  readonly name: string
}

/** One step of the search for the pins that a rule would take down. */
export interface DenyPreview {
  /** Found since the previous item. Each pin comes once. */
  readonly pins: readonly ContainingPin[]
  /** Pins found so far. */
  readonly found: number
  /** Copies that the members have not indexed yet. If the last item has some, more pins may contain the CID. */
  readonly unindexed: number
  /** Names of the members that could not be searched. Pins that only they hold are missing. */
  readonly unsearched: readonly string[]
  /** For this long the trash would hold the rest of each pin. 0: not at all. */
  readonly holdMs?: number | undefined
  readonly done: boolean
}

export interface ContainingPin {
  readonly cid: Cid
  readonly name: string
  /** Each owner once, see `OwnedRequest.owner`. */
  readonly owners: readonly string[]
  /** The pin was removed before, and the trash holds its content. After a rule it holds only the remainder. */
  readonly isHeld: boolean
}

/** The state of a rule in the whole cluster. */
export function denyStateOf(peers: readonly Pick<PeerDenyState, 'state'>[]): DenyState {
  return denyStates.find(state => peers.some(peer => peer.state === state)) ?? 'unknown'
}

/** The error for a call that would pin `root`. Anyone may read it, so it lacks the reason. @param denied `root` itself, or a block below it */
export function takenDown(root: Cid, denied: Cid): ClusterError {
  const isRoot = multihashOf(root).join() === multihashOf(denied).join()
  const subject = isRoot ? root : `${root} contains ${denied}, which`
  return ClusterError.traceless(
    { code: 'refused', isDenied: true },
    `${subject} was taken down by the operator of this cluster, so it cannot be pinned`
  )
}

export interface TakedownApi {
  /**
   * A dry run of {@link deny}: finds the pins that contain `cid`, with their owners. The members first index their pins, which can take
   * hours the first time. Progress is yielded at least once a second; the last item has `done`.
   * @param options.waitMs after this time it searches what is indexed so far. Default: no limit
   * @throws ClusterError `invalid` as {@link deny}; `no_leader`, `not_ready`
   */
  previewDeny(cid: Cid, options?: { readonly waitMs?: number | undefined } & Abortable): AsyncIterable<DenyPreview>

  /**
   * Takes content down, and returns once the rule is agreed. From then on gateways answer 410 for `cid`. In the background, pins that
   * contain it go into the trash, which holds only their remainders, and every Kubo removes its blocks; {@link denyRules} shows how far
   * that is. A repeated call replaces the reason.
   *
   * @throws ClusterError `invalid` for an inline CID, the empty file and the empty folder; `refused` if there are too many rules;
   * `no_leader`, `not_ready`
   */
  deny(cid: Cid, options: { readonly reason: string } & Signed): Promise<DenyRule>

  /**
   * The deny rules, the newest first, with their state on each member.
   * @param options.cid only the rule for this CID, in any version
   * @throws ClusterError `not_ready` before the first item
   */
  denyRules(options?: { readonly cid?: Cid | undefined } & Abortable): AsyncIterable<ListedDenyRule>

  /**
   * Lifts the rule for `cid`, in any version. The pins that it took down stay in the trash, and can then be restored.
   * @throws ClusterError `refused` if there is no such rule; `no_leader`, `not_ready`
   */
  removeDenyRule(cid: Cid, options?: Signed): Promise<void>
}

// ---- JSON ----

const denyReasonJson = object<Pick<DenyRule, 'reason'>>({ reason: field('reason', storedText) })
describeFields(denyReasonJson, { reason: 'up to 500 characters, which only administrators see' })

export const denyRuleJson = object<DenyRule>({
  cid: field('cid', cid),
  reason: field('reason', text),
  createdAt: field('created', time),
  createdBy: field('created_by', text)
})
component(denyRuleJson, 'DenyRule', 'A CID that was taken down.', {
  cid: 'as it was first given; the rule covers all its versions',
  created_by: 'the user or the token that added the rule'
})

const keeperJson = object<Keeper>({ kind: field('kind', choice(keeperKinds, 'pin')), name: field('name', text) })
component(keeperJson, 'Keeper', 'What keeps a denied block in a Kubo.', {
  name: 'for the kind `pin` the CID of a manual pin, for `mfs` a path'
})

const state = choice(denyStates, 'unknown')

const peerDenyStateJson = object<PeerDenyState>({
  peer: field('peer', peerId),
  peerName: field('peername', text),
  state: field('state', state),
  detail: field('detail', text),
  keptBy: field('kept_by', list(keeperJson)),
  checkedAt: field('checked', orEmpty(time))
})
component(peerDenyStateJson, 'PeerDenyState', 'Whether the Kubo of one member still has a denied block.', {
  detail: 'why the state is `pending` or `unknown`',
  kept_by: 'why the state is `kept`',
  checked: 'when Kubo was last asked for the block; empty if it was not since the peer started'
})

export const listedDenyRuleJson = object<ListedDenyRule>({
  ...denyRuleJson.fields,
  state: field('state', state),
  peers: field('peers', list(peerDenyStateJson))
})
component(listedDenyRuleJson, 'ListedDenyRule', 'A deny rule, and how far each member has enforced it.', {
  state: 'the first of `kept`, `unknown`, `pending` and `removed` that any member has'
})

export const containingPinJson = object<ContainingPin>({
  cid: field('cid', cid),
  name: field('name', text),
  owners: field('owners', texts),
  isHeld: field('held', flag)
})
component(containingPinJson, 'ContainingPin', 'A pin that a deny rule would take down.', {
  held: 'the pin is removed already, and the trash holds its content'
})

const denyPreviewJson = object<DenyPreview>({
  pins: field('pins', list(containingPinJson)),
  found: field('found', count),
  unindexed: field('unindexed', count),
  unsearched: field('unsearched', texts),
  holdMs: optional('hold_ms', count),
  done: field('done', flag)
})
component(denyPreviewJson, 'DenyPreview', 'One step of the search for the pins that contain a CID.', {
  pins: 'found since the line before',
  found: 'number of pins found so far',
  unindexed: 'copies that the members have not indexed yet, in which the CID may be too',
  unsearched: 'names of the members that could not be searched',
  hold_ms: 'for how long the trash would hold the rest of each pin'
})

// ---- calls ----

const deniedCid = param.path('cid', parseCid)

/** Other fields are refused, because one such as `dry_run` must not be ignored. */
const onlyReasonJson: Codec<string> = {
  ...denyReasonJson,
  write: reason => denyReasonJson.write({ reason }),
  read: serverOnly((json, name) => {
    const { reason } = denyReasonJson.read(json, name)
    const unknown = Object.keys(objectOf(json, name)).find(key => key !== 'reason')
    if (unknown !== undefined) throw invalid(`the field "${unknown.slice(0, 100)}" is not known: the body has only "reason"`)
    return reason
  })
}

const reasonLimit = serverOnly({ bytesMax: 64 << 10, tooLong: `the body is too long: a reason has at most ${denyReasonMax} characters` })

export const takedownCalls: Declarations<TakedownApi> = {
  denyRules: {
    route: 'GET /deny',
    doc: doc('lists the deny rules, the newest first, and how far each peer has enforced them', { id: 'deny_rules' }),
    right: 'administer',
    customers: 'refused',
    options: { cid: param.parsed('cid', parseCid, doc('only the rule for this CID, in any version', { absent: 'all rules' })) },
    isStrict: true,
    yields: listedDenyRuleJson
  },
  previewDeny: {
    route: 'GET /deny/:cid/preview',
    doc: doc('finds the pins that a rule for the CID would take down', { id: 'preview_deny' }),
    right: 'administer',
    customers: 'refused',
    isEndless: true,
    args: [deniedCid],
    options: {
      waitMs: param.duration(
        'search-timeout',
        doc('after this time, such as `1m`, what is indexed so far is searched', {
          absent: 'it waits for the whole index',
          examples: ['1m']
        })
      )
    },
    yields: denyPreviewJson,
    client: { endsWithDone: true }
  },
  deny: {
    route: 'POST /deny/:cid',
    doc: doc('takes the CID down, with all pins that contain it', {
      id: 'deny',
      errors: { 409: 'there are too many rules' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [deniedCid],
    options: { reason: param.jsonBody(onlyReasonJson, reasonLimit, doc('why the CID is taken down')) },
    // An option such as `dry-run` must not be ignored here.
    isStrict: true,
    returns: denyRuleJson
  },
  removeDenyRule: {
    route: 'DELETE /deny/:cid',
    doc: doc('removes a deny rule; the pins stay in the trash', {
      id: 'remove_deny_rule',
      errors: { 409: 'there is no rule for the CID' }
    }),
    right: 'administer',
    customers: 'refused',
    isSigned: true,
    args: [deniedCid]
  }
}

/** Invitations as JSON of the REST API. */
import { Secret } from '../../secret.ts'
import { latin1Bytes } from '../../text/bytes.ts'
import { invitationStates, type ListedInvitation, type MadeInvitation } from '../../types.ts'
import { component } from '../descriptions.ts'
import { type Codec, field, object, optional } from './fields.ts'
import { secretText } from './secret.ts'
import { choice, orEmpty, parsed, peerId, text, time } from './values.ts'

const secretBase64Url: Codec<Secret<Uint8Array>> = {
  ...parsed(text => new Secret<Uint8Array>(latin1Bytes(atob(text.replaceAll('-', '+').replaceAll('_', '/'))))),
  write: token => Buffer.from(token.reveal()).toString('base64url')
}

export const invitationJson = object<ListedInvitation>({
  id: field('id', text),
  state: field('state', choice(invitationStates, 'open')),
  createdAt: field('created', time),
  expireAt: field('expire_at', time),
  madeBy: field('made_by', peerId),
  peer: field('peer', orEmpty(peerId)),
  usedBy: field('used_by', orEmpty(peerId))
})
component(invitationJson, 'Invitation', undefined, {
  id: 'a public id, which admits nobody',
  peer: 'the only peer that may use it; empty: any',
  used_by: 'the peer that has used it'
})

/** Contains the secret token, so it is only for the caller that created the invitation. */
export const newInvitationJson = object<MadeInvitation>({
  ...invitationJson.fields,
  token: field('token', secretBase64Url),
  line: optional('line', secretText)
})
component(newInvitationJson, 'MadeInvitation', undefined, {
  token: 'the secret of the invitation, which no other answer has',
  line: 'the text for `flotilla init --join`, if asked for: treat it as a password'
})

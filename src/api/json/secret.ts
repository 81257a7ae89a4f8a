/** The progress of a rotation of the network secret as JSON of the REST API, and secrets that a response must reveal. */
import { Secret } from '../../secret.ts'
import { type PeerSecret, type SecretStatus, secretsKnown } from '../../types.ts'
import { component, describeFields } from '../descriptions.ts'
import { type Codec, field, object } from './fields.ts'
import { choice, flag, list, parsed, peerId, text } from './values.ts'

/** Writes the secret in plain text. */
export const secretText: Codec<Secret<string>> = { ...parsed(text => new Secret(text)), write: secret => secret.reveal() }

const peerSecretJson = object<PeerSecret>({
  id: field('id', peerId),
  name: field('name', text),
  knows: field('knows', choice(secretsKnown, 'unknown')),
  hindrance: field('hindrance', text)
})
describeFields(peerSecretJson, {
  knows: '`new`, `new_and_old`, `old_and_new`, `old`, `none` or `unknown`; of two, the peer uses the first',
  hindrance: 'why the peer cannot get a new secret'
})

export const secretStatusJson = object<SecretStatus>({ isReplacing: field('replacing', flag), peers: field('peers', list(peerSecretJson)) })
component(secretStatusJson, 'SecretStatus', 'How far the replacement of the network secret is. The secrets are never in it.', {
  replacing: 'whether an old secret is still valid'
})

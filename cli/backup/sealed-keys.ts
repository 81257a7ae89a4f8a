/** Private keys, encrypted by a passphrase with scrypt and AES-256-GCM. docs/reference/backup-format.md describes the format. */
import { createCipheriv, createDecipheriv, randomBytes, scrypt } from 'node:crypto'
import { z } from 'zod'
import { privateKeyJson } from '../../src/api/backup.ts'
import type { Json } from '../../src/api/json/fields.ts'
import { record } from '../../src/api/json/values.ts'
import { invalid, tryParse } from '../../src/errors.ts'
import type { Secret } from '../../src/secret.ts'

/** Each private key is kept under its IPNS name. */
export type Keys = Readonly<Record<string, Secret<Uint8Array>>>

const version = 1
/** 64 MiB, and the work of OWASP's recommendation. */
const cost = { n: 2 ** 16, r: 8, p: 2 }
const tagBytes = 16
const keysJson = record(privateKeyJson)
const base64 = z.base64().transform(text => Buffer.from(text, 'base64'))
/** The costs are bounded, so that a damaged file cannot take more than 1 GiB, or hours. */
const shape = z.object({
  n: z
    .int()
    .min(2)
    .max(2 ** 20)
    .refine(n => Number.isInteger(Math.log2(n))),
  r: z.literal(8),
  p: z.int().min(1).max(16),
  salt: base64,
  nonce: base64.refine(bytes => bytes.length === 12),
  data: base64.refine(bytes => bytes.length >= tagBytes)
})

export async function sealKeys(keys: Keys, passphrase: Secret<string>): Promise<Json> {
  const [salt, nonce] = [randomBytes(16), randomBytes(12)]
  const cipher = createCipheriv('aes-256-gcm', await derive(passphrase, { ...cost, salt }), nonce)
  const data = Buffer.concat([cipher.update(JSON.stringify(keysJson.write(keys))), cipher.final(), cipher.getAuthTag()])
  return { version, ...cost, salt: salt.toString('base64'), nonce: nonce.toString('base64'), data: data.toString('base64') }
}

/** @throws ClusterError `invalid` for a wrong passphrase, damage, or a later format */
export async function openKeys(sealed: Json, passphrase: Secret<string>): Promise<Keys> {
  const keys = await tryOpenKeys(sealed, passphrase)
  if (keys !== undefined) return keys
  throw invalid('the passphrase does not open the keys in this backup, and nothing was changed: give the one with which it was made')
}

/** As {@link openKeys}, but a wrong passphrase gives `undefined`. */
export async function tryOpenKeys(sealed: Json, passphrase: Secret<string>): Promise<Keys | undefined> {
  if (typeof sealed.version === 'number' && sealed.version > version)
    throw invalid(`the keys in this backup have format ${sealed.version}, which this version does not know: upgrade flotilla`)
  const { data: read } = shape.safeParse(sealed)
  if (read === undefined) throw invalid('the keys in this backup are damaged: restore another snapshot, or give --without-keys')
  const decipher = createDecipheriv('aes-256-gcm', await derive(passphrase, read), read.nonce, { authTagLength: tagBytes })
  decipher.setAuthTag(read.data.subarray(-tagBytes))
  const decrypt = (): string => Buffer.concat([decipher.update(read.data.subarray(0, -tagBytes)), decipher.final()]).toString()
  // The error is dropped, because that of the JSON parser would quote keys.
  return tryParse(() => keysJson.read(JSON.parse(decrypt()), 'keys'))
}

function derive(passphrase: Secret<string>, { n, r, p, salt }: typeof cost & { readonly salt: Uint8Array }): Promise<Buffer> {
  // Keyboards differ in how they compose letters such as "é".
  const text = passphrase.reveal().normalize('NFKC')
  return new Promise((resolve, reject) =>
    scrypt(text, salt, 32, { N: n, r, p, maxmem: 256 * (n + p) * r }, (error, key) => (error ? reject(error) : resolve(key)))
  )
}

import assert from 'node:assert/strict'
import { createPrivateKey, generateKeyPairSync, type KeyObject } from 'node:crypto'
import { test } from 'node:test'
import { generateKeyPair, privateKeyFromProtobuf, privateKeyToProtobuf } from '@libp2p/crypto/keys'
import { peerIdFromPrivateKey } from '@libp2p/peer-id'
import { createIPNSRecord, marshalIPNSRecord, multihashToIPNSRoutingKey, unmarshalIPNSRecord } from 'ipns'
import { ipnsValidator } from 'ipns/validator'
import { base36 } from 'multiformats/bases/base36'
import { ownRecord, signedRecord, signName, verifiedRecord } from '../../../../cluster/features/ipns/ipns-record.ts'
import { SigningKey, tryIpnsName } from '../../../../cluster/features/ipns/keys.ts'
import { isFault } from '../../../../src/errors.ts'
import { parseCid } from '../../../../src/text/codec.ts'

const cid = parseCid('bafybeigdyrzt5sfp7udm7hu76uh7y26nf3efuylqabf3oclgtqy55fbzdi')
const value = `/ipfs/${cid}/docs/ü`
/** The validator reads the real clock. */
const nowMs = Date.UTC(2200, 0, 1)
const theirs = [await generateKeyPair('Ed25519'), await generateKeyPair('RSA', 2_048), await generateKeyPair('secp256k1')]
const refusal = (message: RegExp) => (error: unknown) => isFault(error, 'invalid') && message.test(error.message)

for (const their of theirs) {
  const file = privateKeyToProtobuf(their)
  const peerId = peerIdFromPrivateKey(their)
  const ipns = peerId.toCID().toString(base36)

  test(`a key of ${their.type} has the name that libp2p gives it, and is the same after being stored or exported`, () => {
    const key = SigningKey.import(file)
    assert.equal(key.ipnsName, ipns)
    assert.equal(new SigningKey(key.secret).ipnsName, ipns)
    assert.equal(SigningKey.import(key.export('pem')).ipnsName, ipns)
    assert.ok(privateKeyFromProtobuf(key.export('protobuf')).equals(their))
    for (const text of [ipns, peerId.toString(), peerId.toCID().toString()]) assert.equal(tryIpnsName(text), ipns)
  })

  test(`a key of ${their.type} is read as APIs and editors pass it on`, () => {
    const base64 = Buffer.from(file).toString('base64')
    const pem = String(SigningKey.import(file).export('pem'))
    const response = JSON.stringify({ key: base64 })
    for (const text of [base64, base64.replace(/.{76}/g, '$&\r\n'), `"${base64}"`, response, pem, pem.replace(/^/gm, '  ')])
      for (const saved of [Buffer.from(text), Buffer.from(`\ufeff${text}`), Buffer.from(`\ufeff${text}`, 'utf16le')])
        assert.equal(SigningKey.import(saved).ipnsName, ipns)
  })

  test(`the ipns package validates the records of a key of ${their.type}`, async () => {
    const key = SigningKey.import(file)
    // Half of the signatures of secp256k1 need a correction.
    for (let sequence = 0; sequence < 16; sequence++) {
      const isV1Compatible = sequence % 2 === 0
      const { bytes, validUntil } = signName(key, { value, sequence, nowMs, ttlMs: 5_000, isV1Compatible })
      await ipnsValidator(multihashToIPNSRoutingKey(their.publicKey.toMultihash()), bytes)
      const read = unmarshalIPNSRecord(bytes)
      assert.deepEqual(
        [read.value, read.sequence, read.ttl, 'signatureV1' in read],
        [value, BigInt(sequence), 5_000_000_000n, isV1Compatible]
      )
      assert.deepEqual(ownRecord(bytes), { value, sequence, validUntil, ttlMs: 5_000, isV1Compatible })
    }
  })

  test(`a record of the ipns package with a key of ${their.type} is read under its own name only`, async () => {
    const bytes = marshalIPNSRecord(await createIPNSRecord(their, value, 5_000, 60_000))
    const read = verifiedRecord(ipns, bytes)
    assert.deepEqual([read.value, read.sequence], [value, 5_000])
    for (const other of theirs.filter(key => key !== their))
      assert.throws(
        () => verifiedRecord(SigningKey.import(privateKeyToProtobuf(other)).ipnsName, bytes),
        /signature of the record is wrong/
      )
  })

  test(`a key of ${their.type} that is cut off is refused`, () => {
    for (const whole of [file, SigningKey.import(file).export('pem')])
      for (const length of [0, 1, 32, whole.length - 30, whole.length - 8])
        assert.throws(() => SigningKey.import(whole.subarray(0, length)), refusal(/damaged/))
  })
}

test('a key with a changed bit is refused where its file allows to tell', () => {
  for (const their of theirs.slice(0, 2)) {
    const file = Uint8Array.from(privateKeyToProtobuf(their))
    file[20] = (file[20] ?? 0) ^ 1
    assert.throws(() => SigningKey.import(file), refusal(/damaged/))
  }
})

test('an encrypted key, a public key and a key of another kind are each refused with their cause', () => {
  const pem = (key: KeyObject, options = {}) => Buffer.from(key.export({ format: 'pem', type: 'pkcs8', ...options }))
  const { privateKey, publicKey } = generateKeyPairSync('ed25519')
  const rsa = createPrivateKey(Buffer.from(SigningKey.import(privateKeyToProtobuf(theirs[1] ?? assert.fail())).export('pem')))
  const encrypted = { cipher: 'aes-256-cbc', passphrase: 'secret' }
  for (const file of [pem(privateKey, encrypted), pem(rsa, { ...encrypted, type: 'pkcs1' })])
    assert.throws(() => SigningKey.import(file), refusal(/is encrypted/))
  assert.throws(() => SigningKey.import(pem(publicKey, { type: 'spki' })), refusal(/not a private key/))
  const others = [generateKeyPairSync('ec', { namedCurve: 'P-256' }), generateKeyPairSync('rsa', { modulusLength: 1_024 })]
  for (const other of others) assert.throws(() => SigningKey.import(pem(other.privateKey)), refusal(/another kind/))
})

test('a sequence that cannot be counted on, and a path that does not fit, are refused', () => {
  const key = new SigningKey(SigningKey.newSeed())
  assert.throws(() => signName(key, { value, sequence: 2 ** 53, nowMs }), /above 2\^53/)
  assert.throws(() => signName(key, { value: value + 'x'.repeat(6_000), sequence: 1, nowMs }), /too long/)
})

test('the record of a published list has the bytes that 0.2.0 gave it', () => {
  const bytes = signedRecord(new SigningKey(new Uint8Array(32).fill(7)), { root: cid, sequence: 7, validUntil: nowMs }, { ttlMs: 60_000 })
  assert.equal(
    Buffer.from(bytes).toString('base64'),
    'QkADdHbGaSsJTX0lFY9XngXI0yYmjMmeWlfg/g8eXA3UViDNgB1bs0Z4BEMRKDhcgUZfuSODDcZWj6nYCpfItCsESpgBpWNUVEwbAAAADfhHWABlVmFsdWVYQS9pcGZzL2JhZnliZWlnZHlyenQ1c2ZwN3VkbTdodTc2dWg3eTI2bmYzZWZ1eWxxYWJmM29jbGd0cXk1NWZiemRpaFNlcXVlbmNlB2hWYWxpZGl0eVgeMjIwMC0wMS0wMVQwMDowMDowMC4wMDAwMDAwMDBabFZhbGlkaXR5VHlwZQA='
  )
})

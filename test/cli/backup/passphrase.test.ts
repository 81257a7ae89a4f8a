/** Where the passphrase comes from, and the format of the keys under it. */
import assert from 'node:assert/strict'
import { createDecipheriv, scryptSync } from 'node:crypto'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { readPassphrase } from '../../../cli/backup/passphrase.ts'
import { sealKeys } from '../../../cli/backup/sealed-keys.ts'
import { Secret } from '../../../src/secret.ts'

test('a file and a variable give the same passphrase, and an empty or short one is refused without being quoted', async t => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-passphrase-'))
  t.after(() => rm(folder, { recursive: true }))
  const [file, empty] = [join(folder, 'file'), join(folder, 'empty')]
  await writeFile(file, 'correct horse battery\r\n')
  await writeFile(empty, '\n')
  const read = async (variables: Record<string, string>, passphraseFile?: string) =>
    (await readPassphrase({ passphraseFile }, { isNew: true, variables }))?.reveal()
  assert.equal(await read({}), undefined)
  assert.equal(await read({ FLOTILLA_BACKUP_PASSPHRASE: 'correct horse battery' }), 'correct horse battery')
  assert.equal(await read({ FLOTILLA_BACKUP_PASSPHRASE_FILE: file }), 'correct horse battery')
  assert.equal(await read({ FLOTILLA_BACKUP_PASSPHRASE: 'loses to the option' }, file), 'correct horse battery')
  await assert.rejects(read({ FLOTILLA_BACKUP_PASSPHRASE: '' }), /is set, but empty/)
  await assert.rejects(read({}, empty), /the passphrase is empty/)
  await assert.rejects(read({ FLOTILLA_BACKUP_PASSPHRASE: 'hunter2' }), /^(?!.*hunter2).*too short/)
  await assert.rejects(read({}, 'hunter2 as a path'), /^(?!.*hunter2).*there is no such file/)
  await writeFile(file, Buffer.alloc(32, 0x9c))
  await assert.rejects(read({}, file), /is not UTF-8 text: .*openssl rand -hex/)
})

test('the keys can be decrypted as docs/reference/backup-format.md says', async () => {
  const sealed = await sealKeys({ k51name: new Secret(Uint8Array.of(1, 2, 3)) }, new Secret('cafe\u0301 au lait, please'))
  const { n, r, p } = sealed as { readonly n: number; readonly r: number; readonly p: number }
  const bytes = (field: string) => Buffer.from(String(sealed[field]), 'base64')
  const key = scryptSync('caf\u00e9 au lait, please', bytes('salt'), 32, { N: n, r, p, maxmem: 2 ** 28 })
  const decipher = createDecipheriv('aes-256-gcm', key, bytes('nonce')).setAuthTag(bytes('data').subarray(-16))
  assert.equal(`${decipher.update(bytes('data').subarray(0, -16))}${decipher.final()}`, '{"k51name":"AQID"}')
})

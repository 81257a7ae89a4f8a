/** HTTPS from certificate and key files, which are read again when they change. */
import assert from 'node:assert/strict'
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { copyFile, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { request } from 'node:https'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import type { TLSSocket } from 'node:tls'
import { readCertificate } from '../../../proxy/http/certificate.ts'
import { isFault } from '../../../src/errors.ts'
import { certificates } from '../../support/certificates.ts'
import { openTestServer } from '../../support/rest.ts'
import { testCluster } from '../../support/test-cluster.ts'
import { until } from '../../support/until.ts'

async function make(folder: string, name: keyof typeof certificates): Promise<{ certFile: string; keyFile: string }> {
  const files = { certFile: join(folder, `${name}.crt`), keyFile: join(folder, `${name}.key`) }
  await writeFile(files.certFile, certificates[name].cert)
  await writeFile(files.keyFile, certificates[name].key)
  return files
}

function ask(url: string): Promise<{ status: number | undefined; name: unknown; protocol: string | null }> {
  return new Promise((resolve, reject) => {
    const call = request(`${url.replace(/^http:/, 'https:')}/version`, { rejectUnauthorized: false, agent: false }, answer => {
      const socket = answer.socket as TLSSocket
      resolve({ status: answer.statusCode, name: socket.getPeerCertificate().subject.CN, protocol: socket.getProtocol() })
      answer.resume()
    })
    call.on('error', reject).end()
  })
}

test('the server shows the certificate of the files, also once they have changed, and keeps the old one while they do not fit', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-certificate-'))
  try {
    const files = await make(folder, 'first')
    const second = await make(folder, 'second')
    const noted: string[] = []
    await using server = await openTestServer(await testCluster(), { certificate: files, onCertificate: ({ pem }) => noted.push(pem) })
    assert.deepEqual(await ask(server.url), { status: 200, name: 'first', protocol: 'TLSv1.3' })
    await copyFile(second.certFile, files.certFile)
    await until('it is logged', () => server.logged.some(line => line.includes('the old certificate stays in use')), 15_000)
    assert.equal((await ask(server.url)).name, 'first')
    assert.deepEqual(noted, [certificates.first.cert])
    await copyFile(second.keyFile, files.keyFile)
    await until('the new one is read', () => server.logged.some(line => line.includes('was read again')), 15_000)
    assert.equal((await ask(server.url)).name, 'second')
    assert.equal(noted.at(-1), certificates.second.cert)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})

test('HTTP at a port of HTTPS is answered with what to do, and HTTPS at one of HTTP is logged', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-certificate-'))
  try {
    await using secure = await openTestServer(await testCluster(), { certificate: await make(folder, 'first') })
    const answer = await fetch(`${secure.url.replace(/^https:/, 'http:')}/version`)
    assert.equal(answer.status, 400)
    assert.match(await answer.text(), /this port speaks HTTPS, .* ask https:/)
    assert.equal((await ask(secure.url)).status, 200)
    await using plain = await openTestServer(await testCluster())
    await assert.rejects(ask(plain.url))
    await until('it is logged', () => plain.logged.some(line => line.includes('this port speaks plain HTTP')))
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})

test('a server does not open with a file that is none, or is missing, and names it', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-certificate-'))
  try {
    const files = await make(folder, 'first')
    const broken = join(folder, 'broken.crt')
    await writeFile(broken, 'no certificate')
    for (const certFile of [broken, join(folder, 'missing.crt')]) {
      await assert.rejects(openTestServer(await testCluster(), { certificate: { ...files, certFile } }), error => {
        assert.ok(isFault(error, 'cannot_start') && (error as Error).message.includes(certFile), String(error))
        return true
      })
    }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})

test('a refusal says what the files are, not what OpenSSL looked for', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-certificate-'))
  try {
    const { first, second } = certificates
    const locked = createPrivateKey(first.key).export({ type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: 'abcd' })
    const binary = new X509Certificate(first.cert).raw
    const cases: readonly (readonly [cert: string | Buffer, key: string | Buffer, cause: RegExp])[] = [
      [first.key, first.cert, /: the two files are swapped$/],
      [first.cert, locked, /: the key has a passphrase, .* writes it without one$/],
      [binary, binary, /: ssl_cert_file is binary, .* has to be PEM/],
      [first.cert, binary, /: ssl_key_file is binary/],
      [`${second.cert}\n${first.cert}`, first.key, /must come first in ssl_cert_file/],
      [first.cert, second.key, /: the key belongs to another certificate$/],
      ['', first.key, /: ssl_cert_file has no certificate as PEM/],
      [first.cert, first.cert, /: ssl_key_file has a certificate and no key$/]
    ]
    const files = { certFile: join(folder, 'a.crt'), keyFile: join(folder, 'a.key') }
    for (const [cert, key, cause] of cases) {
      await writeFile(files.certFile, cert)
      await writeFile(files.keyFile, key)
      await assert.rejects(readCertificate(files, 'api.restapi'), cause)
    }
    await assert.rejects(readCertificate({ ...files, keyFile: folder }, 'api.restapi'), /: ssl_key_file is a folder$/)
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})

test('files are read as Windows saves them', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-certificate-'))
  try {
    const files = { certFile: join(folder, 'a.crt'), keyFile: join(folder, 'a.key') }
    const { cert, key } = certificates.first
    const saved = (text: string) => `\ufeff${text.replaceAll('\n', '\r\n')}`
    for (const encoding of ['utf8', 'utf16le'] as const) {
      await writeFile(files.certFile, saved(cert), encoding)
      await writeFile(files.keyFile, saved(key), encoding)
      await readCertificate(files, 'api.restapi')
    }
    // OpenSSL skips what stands outside the PEM block, so a remark there may be in any encoding.
    await writeFile(files.certFile, `friendlyName: Zürich\n${cert}`, 'latin1')
    await readCertificate(files, 'api.restapi')
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})

test('a certificate that has expired is named in the log', async () => {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-certificate-'))
  try {
    for (const [name, isNamed] of [
      ['first', false],
      ['expired', true]
    ] as const) {
      await using server = await openTestServer(await testCluster(), { certificate: await make(folder, name) })
      assert.equal(
        server.logged.some(line => /2021.*clients refuse this certificate/.test(line)),
        isNamed
      )
    }
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
})

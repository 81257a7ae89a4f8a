/** The certificate of an HTTPS port. It is read from two files, and again when they change, so a renewal needs no restart. */
import { createPrivateKey, X509Certificate } from 'node:crypto'
import { unwatchFile, watchFile } from 'node:fs'
import { readFile } from 'node:fs/promises'
import type { Server } from 'node:https'
import { createSecureContext } from 'node:tls'
import { ClusterError, messageOf, reasonOf, tryParse } from '../../src/errors.ts'
import type { Log } from '../../src/runtime/log.ts'
import { textOfFile } from '../../src/text/encoding.ts'

export interface CertificateFiles {
  readonly certFile: string
  readonly keyFile: string
}

interface Certificate {
  readonly cert: string
  readonly key: string
}

/** The files are checked for changes this often. Polling also works for symbolic links and for file systems without notifications. */
const pollIntervalMs = 5_000

/**
 * Reads the files, and logs a warning if the certificate has expired or is not valid yet.
 * @throws ClusterError `cannot_start` if a file cannot be read, or the key does not belong to the certificate
 */
export async function readCertificate({ certFile, keyFile }: CertificateFiles, section: string, log?: Log): Promise<Certificate> {
  const unusable = (reason: string, cause: unknown) => {
    const files = `the certificate of ${section} cannot be used (ssl_cert_file ${certFile}, ssl_key_file ${keyFile})`
    return new ClusterError({ code: 'cannot_start' }, `${files}: ${reason}`, { cause })
  }
  const read = async (file: string, name: string) => {
    try {
      // OpenSSL reads neither UTF-16 nor a byte-order mark, which some editors of Windows write.
      return textOfFile(await readFile(file))
    } catch (error) {
      throw unusable(`${name} ${reasonOf(error, reasons)}`, error)
    }
  }
  const [cert, key] = await Promise.all([read(certFile, 'ssl_cert_file'), read(keyFile, 'ssl_key_file')])
  try {
    createSecureContext({ cert, key })
    // Node treats an empty string as no certificate, and no client could connect.
    if (cert === '' || key === '') throw new Error('a file is empty')
    const { validFrom, validTo } = new X509Certificate(cert)
    if (Date.parse(validTo) < Date.now() || Date.parse(validFrom) > Date.now())
      log?.warn({ section, file: certFile, validFrom, validTo }, 'clients refuse this certificate: it is not valid today')
    return { cert, key }
  } catch (error) {
    // OpenSSL's messages say what it expected, not what is wrong with the files.
    throw unusable(diagnose({ cert, key }) ?? messageOf(error), error)
  }
}

const certificates = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]+-----END [^-]+-----/g
const privateKey = /-----BEGIN ([A-Z]+ )*PRIVATE KEY-----/

/** What is wrong with files that OpenSSL refuses, and how to fix it; `undefined` if that is not known. */
function diagnose({ cert, key }: Certificate): string | undefined {
  const chain = cert.match(certificates) ?? []
  if (chain.length === 0 && privateKey.test(cert))
    return key.match(certificates) ? 'the two files are swapped' : 'ssl_cert_file has a key and no certificate'
  if (chain.length === 0)
    return `ssl_cert_file ${isBinary(cert) ? binaryAdvice : 'has no certificate as PEM, which begins with -----BEGIN'}`
  if (!privateKey.test(key)) {
    if (isBinary(key)) return `ssl_key_file ${binaryAdvice}`
    return `ssl_key_file has ${key.match(certificates) ? 'a certificate and no key' : 'no key as PEM, which begins with -----BEGIN'}`
  }
  if (/-----BEGIN ENCRYPTED |^Proc-Type: 4,ENCRYPTED/m.test(key))
    return 'the key has a passphrase, which cannot be entered here: "openssl pkey -in KEY -out NEW-KEY" writes it without one'
  return tryParse(() => {
    const own = createPrivateKey(key)
    const position = chain.findIndex(one => new X509Certificate(one).checkPrivateKey(own))
    if (position > 0) return 'the certificate of this key must come first in ssl_cert_file, then those of its issuers'
    return position === -1 ? 'the key belongs to another certificate' : undefined
  })
}

function isBinary(text: string): boolean {
  // DER files begin with an ASN.1 SEQUENCE, 0x30.
  return text.startsWith('0') && /[^\t\n\r -~]/.test(text)
}

const binaryAdvice =
  'is binary, such as a .pfx, .p12 or .der file, and has to be PEM: "openssl pkcs12 -in FILE -nodes -out BOTH.pem" writes certificate and key, and both settings may name that file'

const reasons: Readonly<Record<string, string>> = {
  ENOENT: 'does not exist',
  EACCES: 'cannot be read by this user',
  EISDIR: 'is a folder'
}

interface WatchOptions {
  readonly log: Log
  readonly section: string
  /** Called with the text of the certificate file, once the server shows it. */
  readonly onChange: (pem: string) => void
}

/** Updates the certificate of `server` when the files change. While they do not match each other, the old one stays. */
export function watchCertificate(server: Server, files: CertificateFiles, { log, section, onChange }: WatchOptions): Disposable {
  const reload = async () => {
    try {
      const certificate = await readCertificate(files, section, log)
      server.setSecureContext(certificate)
      onChange(certificate.cert)
      log.info({ section, file: files.certFile }, 'the certificate was read again')
    } catch (error) {
      log.warn({ reason: messageOf(error) }, 'the old certificate stays in use')
    }
  }
  const watched = [files.certFile, files.keyFile]
  for (const file of watched) watchFile(file, { interval: pollIntervalMs, persistent: false }, reload)
  return {
    [Symbol.dispose]() {
      for (const file of watched) unwatchFile(file, reload)
    }
  }
}

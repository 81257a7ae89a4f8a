/** The deadlines of a certificate and of its issuers. A client refuses the chain once any of them has expired. */
import { X509Certificate } from 'node:crypto'
import { tryParse } from '../../../src/errors.ts'
import type { Deadline } from './deadlines.ts'

interface ChainTexts extends Pick<Deadline, 'subject' | 'remedy'> {
  /** Completes "the issuer CN=example of …". */
  readonly issued: string
}

const pemCertificate = /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]+-----END [^-]+-----/g
const chainMax = 10
const nameMax = 100

/** What cannot be parsed is left out, because TLS reports that better. */
export function certificatesIn(pem: string): readonly X509Certificate[] {
  return (pem.match(pemCertificate) ?? []).slice(0, chainMax).flatMap(text => tryParse(() => new X509Certificate(text)) ?? [])
}

/** @param chain the certificate itself first */
export function chainDeadlines(chain: readonly X509Certificate[], { subject, issued, remedy }: ChainTexts): readonly Deadline[] {
  const [own, ...others] = chain
  if (own === undefined) return []
  const deadlineOf = ({ validFrom, validTo }: X509Certificate, subject: string): Deadline => {
    const [from, until] = [Date.parse(validFrom), Date.parse(validTo)]
    return { kind: 'certificate', subject, remedy, series: subject, from, until, canBeProblem: true }
  }
  // A file may have the old and the new certificate of one issuer, and clients need only one of them.
  const issuers = new Map(
    others.toSorted((one, other) => Date.parse(one.validTo) - Date.parse(other.validTo)).map(one => [one.subject, one])
  )
  const all = [deadlineOf(own, subject), ...Array.from(issuers.values(), one => deadlineOf(one, `the issuer ${nameOf(one)} of ${issued}`))]
  return all.filter(({ from, until }) => Number.isFinite(until - from))
}

/** The last part of its subject, which is usually the common name. Node.js gives no subject if it is empty. */
function nameOf({ subject = '' }: Partial<Pick<X509Certificate, 'subject'>>): string {
  return (subject.split('\n').at(-1) || 'without a name').slice(0, nameMax).toWellFormed()
}

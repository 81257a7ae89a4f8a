/**
 * Expiry: announces the end of certificates, and of tokens that are in use. Each member judges the deadlines that it knows, by the time of
 * the cluster, and reports those that are near. Something else that ends by date needs only a source of deadlines.
 */
import type { ServedCertificate } from '../../../src/api/served-certificate.ts'
import type { Core } from '../../wiring/core.ts'
import type { Feature } from '../../wiring/feature.ts'
import { certificatesIn, chainDeadlines } from './certificate-chain.ts'
import { type Announcement, Announcer, type Deadline } from './deadlines.ts'
import { EtcdCertificates } from './etcd-certificates.ts'
import { expiryNotes, expiryProblems, expirySection } from './expiry-health.ts'
import { TokenUses } from './token-uses.ts'

export interface ExpiryFeature extends Feature {
  readonly tokenUses: Pick<TokenUses, 'note'>
  /** Replaces what is known of the certificate of that port. */
  readonly noteCertificate: (certificate: ServedCertificate) => void
}

export function buildExpiry({ settings, pinset, peers: { time }, log }: Core): ExpiryFeature {
  const tokenUses = new TokenUses({ tokens: () => pinset.tokens.byName, time, folder: settings.dataFolder, log })
  const etcd = settings.etcd && new EtcdCertificates(settings.etcd)
  const byPort = new Map<string, readonly Deadline[]>()
  const announcer = new Announcer()
  const announcements = (): Announcement[] | undefined => {
    // A clock that no other member has confirmed may be wrong.
    const nowMs = time.passedMs()
    if (nowMs === 0) return undefined
    const due = announcer.due([...[...byPort.values()].flat(), ...(etcd?.deadlines ?? []), ...tokenUses.deadlines(nowMs)], nowMs)
    return due.length > 0 ? due : undefined
  }
  return {
    api: {},
    tokenUses,
    noteCertificate({ section, file, pem }): void {
      const subject = `the HTTPS certificate in ${file}`
      const remedy = 'Renew it, which needs no restart. If the file is renewed already, the log says why the old certificate stays in use'
      byPort.set(section, chainDeadlines(certificatesIn(pem), { subject, issued: subject, remedy }))
    },
    health: {
      sections: [expirySection.from(announcements)],
      problems: expiryProblems,
      notes: expiryNotes
    },
    start: () => tokenUses.read(),
    workers: [tokenUses.worker, ...(etcd?.workers ?? [])]
  }
}

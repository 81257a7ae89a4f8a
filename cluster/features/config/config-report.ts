/** What a member tells the others about its own file. */
import { scrypt } from 'node:crypto'
import { promisify } from 'node:util'
import { z } from 'zod'
import type { PolicyKey, PolicySettings } from '../../../src/policy.ts'
import { reportSection } from '../../reports/report-section.ts'

const shape = z.object({
  /** The values that are not the default, by their paths. */
  values: z.record(z.string(), z.string()),
  /** A fingerprint for each open port. It is empty if the port has no logins. */
  logins: z.record(z.string(), z.string()),
  /** See `PolicySettings.restLogin`. */
  restLogin: z.string(),
  /** See `ReadConfig.ignored`. */
  ignored: z.array(z.string()).readonly()
})

export type ConfigReport = z.infer<typeof shape>

export interface MemberConfig extends ConfigReport {
  readonly name: string
  readonly isAlive: boolean
}

export const configSection = reportSection('config', shape)

export function reportedKeys({ keys, comparedKeys }: PolicySettings): readonly PolicyKey<unknown>[] {
  return [...Object.values<PolicyKey<unknown>>(keys), ...comparedKeys]
}

export function ownValues(settings: PolicySettings): ConfigReport['values'] {
  const changed = reportedKeys(settings).filter(({ source }) => source !== 'default')
  return Object.fromEntries(changed.map(({ path, own, toText }) => [path, toText(own)]))
}

export function valueAt({ values }: ConfigReport, key: PolicyKey<unknown>): string {
  return values[key.path] ?? key.toText(key.default)
}

/** One of 65,536 wrong guesses has the same fingerprint, and as few differences go unnoticed. */
const fingerprintBytes = 2

/**
 * Only members receive fingerprints, and no port shows them. In case a member is taken over, a fingerprint covers all users of its port,
 * and is slow to compute, salted and short.
 */
export async function loginFingerprints({ logins }: PolicySettings, clusterId: string): Promise<ConfigReport['logins']> {
  const hash = promisify<string, string, number, Buffer>(scrypt)
  const fingerprints: Record<string, string> = {}
  // All ports share the salt, or ports with the same users would add up to a longer fingerprint.
  for (const [port, login] of Object.entries(logins))
    fingerprints[port] = login === null ? '' : (await hash(login.reveal(), clusterId, fingerprintBytes)).toString('hex')
  return fingerprints
}

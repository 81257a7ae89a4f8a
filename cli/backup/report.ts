/** Tells the cluster how a command has ended on a target. Everybody who may read sees that, so it has neither a path nor an error's text. */
import { hash } from 'node:crypto'
import { resolve } from 'node:path'
import type { ClusterApi } from '../../src/api/cluster-api.ts'
import { ClusterError, messageOf } from '../../src/errors.ts'
import { systemClock } from '../../src/runtime/clock.ts'
import { deadline } from '../../src/runtime/lifetime.ts'
import type { BackupFailure, BackupReport } from '../../src/types.ts'
import { environment, inHome, textIn, type Variables } from '../config/environment.ts'
import { endpointVariables, TargetError } from './repository/target.ts'

const reportMs = 10_000

/** A refusal whose cause `health` can name. */
export class RefusedRun extends ClusterError {
  readonly kind: BackupFailure

  constructor(kind: BackupFailure, message: string) {
    super({ code: 'refused' }, message)
    this.kind = kind
  }
}

export function failureOf(error: unknown): BackupFailure {
  return error instanceof RefusedRun || error instanceof TargetError ? error.kind : 'failed'
}

/** How the cluster knows a target. This follows from its address alone, so that a target which cannot be opened has the same id. */
export function identifyTarget(text: string, variables: Variables = environment()): { readonly target: string; readonly targetId: string } {
  const idOf = (address: string) => hash('sha256', address).slice(0, 8)
  if (!/^s3:/i.test(text)) return { target: 'folder', targetId: idOf(resolve(inHome(text))) }
  const [endpoint = ''] = endpointVariables.flatMap(name => textIn(variables, name) ?? [])
  const path = text.split('/').slice(1).filter(Boolean).join('/')
  return {
    target: /^s3:\/\/[\w.-]{1,63}(?=\/|$)/i.exec(text)?.[0] ?? 's3://',
    targetId: idOf(`s3 ${URL.parse(endpoint)?.host ?? ''} ${path}`)
  }
}

/** @param report its `target` is as it was typed @returns a note if the report failed: the backup itself is no worse for it */
export async function reportBackup(
  api: Pick<ClusterApi, 'reportBackup'>,
  { startedAt, target, ...report }: Omit<BackupReport, 'durationMs'> & { readonly startedAt: number }
): Promise<string | undefined> {
  const durationMs = Math.max(0, Math.round(systemClock.wallMs() - startedAt))
  try {
    await api.reportBackup({ ...report, ...identifyTarget(target), durationMs }, { signal: deadline(reportMs) })
    return undefined
  } catch (error) {
    return `"flotilla health" does not know of this ${report.command ?? 'backup'}: ${messageOf(error)}.`
  }
}

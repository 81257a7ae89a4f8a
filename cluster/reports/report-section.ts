/** A field of the health report that belongs to a feature. The core sends and checks it, but does not know what it means. */
import type { z } from 'zod'

export interface ReportSection<Value> {
  /** The section in a member's report. `undefined` if there is no report, or if the member has left the section out. */
  of(report: object | undefined): Value | undefined
  /** Makes this peer send and receive the section. `read` is called for each report, and returns `undefined` to leave it out. */
  from(read: () => Value | undefined): SectionSource
}

export interface SectionSource {
  readonly name: string
  readonly shape: z.ZodType
  readonly read: () => unknown
}

/** @param name is part of the wire format. Peers ignore the sections that they do not know */
export function reportSection<Value>(name: string, shape: z.ZodType<Value>): ReportSection<Value> {
  return {
    // `decodeReport` has checked the value against the shape.
    of: report => report && Reflect.get(report, name),
    from: read => ({ name, shape, read })
  }
}

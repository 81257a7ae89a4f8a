/** Advice travels as a note, which is a plain sentence in the released API. Only this file knows its form. */

export interface Advice {
  /** Such as "the Kubo of peer-0, peer-1". */
  readonly subject: string
  /** Without a capital. */
  readonly text: string
}

export function adviceNote({ subject, text }: Advice): string {
  return `Advice for ${subject}: ${text}`
}

/** `undefined` for any other note. */
export function adviceIn(note: string): Advice | undefined {
  const [, subject, text] = /^Advice for (.+?): (.*)$/s.exec(note) ?? []
  return subject === undefined || text === undefined ? undefined : { subject, text }
}

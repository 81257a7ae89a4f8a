/** The sentences with which a row says why a pin is damaged. They are stored, so later versions have to recognise them. */

export const unreadablePrefix = 'Kubo cannot read its blocks: '

/** Up to 0.2.0 only these errors counted as unreadable blocks, behind other words. */
const earlierUnreadable = /different hash than requested|failed to decode|unexpected EOF|input\/output error/

/** Whether blocks are there, but cannot be read. Kubo fetches only blocks that are missing. */
export function isUnreadable(sentence: string): boolean {
  return sentence.startsWith(unreadablePrefix) || earlierUnreadable.test(sentence)
}

/** Whether a sentence of `Kubo.missing` tells of damage. Rows of version 0.1.0 may also have the words of a Kubo that refused to look. */
export function isDamage(sentence: string): boolean {
  return sentence.endsWith(' is missing') || isUnreadable(sentence)
}

/** A problem as a peer detects it. `episodes.ts` adds its id and start time. */
import { createHash } from 'node:crypto'
import { problemCodes } from '../../src/problem-codes.ts'
import type { Help, PeerHealth, PeerId, Problem, ProblemCode, Urgency } from '../../src/types.ts'
import type { Report } from '../reports/report.ts'

export interface DetectedProblem extends Omit<Problem, 'id' | 'since'> {
  /** The peer or other subject of the problem; empty for the whole cluster. Code and subject together identify the problem. */
  readonly about: string
  /** The description and the advice as one text. Figures and reasons in it may change while the problem lasts. */
  readonly sentences: string
}

export type ReportOf = (peer: PeerId) => Report | undefined

/** Detects the problems of one peer from its last report. */
export type PeerCheck = (peer: PeerHealth, report: Report) => DetectedProblem | readonly DetectedProblem[]

interface Attributes extends Pick<DetectedProblem, 'urgency'> {
  readonly about?: string
  readonly peers?: DetectedProblem['peers']
  readonly figures?: DetectedProblem['figures']
}

/**
 * @param what the description, without a full stop
 * @param advice what to do, or what happens automatically, each without a full stop. An item that starts with a capital is its own sentence
 */
export function detected(
  code: ProblemCode,
  { about = '', peers = [], figures = {}, urgency }: Attributes,
  what: string,
  ...advice: readonly string[]
): DetectedProblem {
  let sentences = what
  for (const [index, remedy] of advice.entries()) sentences += `${/^\p{Lu}/u.test(remedy) ? '. ' : index === 0 ? ': ' : ', '}${remedy}`
  return { code, about, urgency, peers, figures, text: `${what}.`, help: advice.map(helpOf), sentences: `${sentences}.` }
}

/** As {@link detected}, for a ready-made text of several sentences. The first one is the description. */
export function detectedIn(code: ProblemCode, attributes: Attributes, text: string): DetectedProblem {
  const [what = '', ...advice] = text.replace(/\.$/, '').split(/\.\s+(?=\p{Lu})/u)
  return { ...detected(code, attributes, what, ...advice), sentences: text }
}

/** The attributes of a problem that concerns one peer. */
export function ofPeer(id: PeerId, urgency: Urgency, figures: DetectedProblem['figures'] = {}): Attributes {
  return { about: id, peers: [id], urgency, figures }
}

/** A quoted command for the Kubo of a member. Without the address, `ipfs` does not find a Kubo that runs as another user. */
export function ipfsCommand({ kuboSetup }: Report, words: string): string {
  return kuboSetup?.api === undefined ? `"ipfs ${words}"` : `"ipfs --api ${kuboSetup.api} ${words}"`
}

/** Whether a problem is announced at once, because it does not pass by itself and waiting makes it worse. */
export function isImmediate(code: string | undefined): boolean {
  return code === 'mass-removal'
}

/** The same on all peers, and for every recurrence. */
export function problemIdOf({ code, about }: Pick<DetectedProblem, 'code' | 'about'>): string {
  return about === '' ? code : `${code}-${createHash('sha256').update(about).digest('hex').slice(0, 10)}`
}

/** The code in an id. `undefined` if only another version knows it. */
export function problemCodeOf(id: string): ProblemCode | undefined {
  return problemCodes.find(code => code === id || code === id.slice(0, -idHashLength))
}

/** A hyphen and ten digits. */
const idHashLength = 11

function helpOf(remedy: string): Help {
  const command = /"(flotilla [^"]+)"/.exec(remedy)?.[1]
  return { text: `${upperFirst(remedy)}.`, ...(command !== undefined && { command }) }
}

export function upperFirst(text: string): string {
  return text.charAt(0).toUpperCase() + text.slice(1)
}

export function lowerFirst(text: string): string {
  // "Kubo" is a name and keeps its capital.
  return text.startsWith('Kubo') ? text : text.charAt(0).toLowerCase() + text.slice(1)
}

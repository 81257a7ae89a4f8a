/** Problems as data, and the figures beside them. ipfs-cluster does not have them. */
import { invalid } from '../errors.ts'
import { parsePeerId } from '../text/codec.ts'
import { type ActivitySlot, type Help, type Problem, type ProblemCode, urgencies } from '../types.ts'
import { choiceField, instant, instantOf, type Json, listField, numberField, objectOf, parsedField, textField } from './fields.ts'

/** `GET /health/activity`. */
export function activityToJson(slots: readonly ActivitySlot[]): readonly Json[] {
  return slots.map(({ start, pins, copies }) => ({ time: instant(start), pins, copies }))
}

/** @throws ClusterError `invalid` */
export function activityFromJson(value: unknown): readonly ActivitySlot[] {
  if (!Array.isArray(value)) throw invalid('the activity is not a list')
  return value.map(item => {
    const from = objectOf(item, 'activity')
    return { start: parsedField(from, 'time', instantOf) ?? 0, pins: numberField(from, 'pins'), copies: numberField(from, 'copies') }
  })
}

/** An item of `problem_details` of `GET /health/overview`. */
export function problemToJson({ since, ...problem }: Problem): Json {
  return { ...problem, since: instant(since) }
}

/** @throws ClusterError `invalid` */
export function problemFromJson(value: unknown): Problem {
  const from = objectOf(value, 'problem')
  const figures = objectOf(from.figures ?? {}, 'figures')
  const help = from.help ?? []
  return {
    id: textField(from, 'id'),
    // A newer peer may know more codes.
    code: textField(from, 'code') as ProblemCode,
    urgency: choiceField(from, 'urgency', urgencies, 'act'),
    since: parsedField(from, 'since', instantOf) ?? 0,
    peers: listField(from, 'peers', parsePeerId),
    figures: Object.fromEntries(Object.keys(figures).map(name => [name, numberField(figures, name)])),
    text: textField(from, 'text'),
    help: Array.isArray(help) ? help.map(helpFromJson) : []
  }
}

function helpFromJson(value: unknown): Help {
  const from = objectOf(value, 'help')
  return { text: textField(from, 'text'), ...(from.command != null && { command: textField(from, 'command') }) }
}

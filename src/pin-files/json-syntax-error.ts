/**
 * Finds the position of a JSON syntax error. `JSON.parse` reports it only for some errors, and quotes the surrounding text, which may be a
 * password.
 */
interface TextPosition {
  /** Counted from 1. */
  readonly line: number
  readonly column: number
}

type Expected = 'value' | 'value or ]' | 'name' | 'name or }' | ':' | ', or end'

const tokens =
  /[ \t\n\r]*(?:([{}[\],:])|("(?:[^"\\\p{Cc}]|\\(?:["\\/bfnrt]|u[\da-fA-F]{4}))*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.])|(?:true|false|null)(?!\w)))/uy

/** @returns `undefined` if the text is JSON */
export function syntaxErrorPosition(text: string): TextPosition | undefined {
  const open: ('{' | '[')[] = []
  let expects: Expected = 'value'
  tokens.lastIndex = 0
  for (let at = 0; ; at = tokens.lastIndex) {
    if (open.length === 0 && expects === ', or end') return text.slice(at).trim() === '' ? undefined : positionOf(text, at)
    const [, char, scalar = ''] = tokens.exec(text) ?? []
    if (char === undefined && scalar === '') return positionOf(text, at)
    const next: Expected | undefined = char === undefined ? afterScalar(scalar, expects) : afterPunctuation(char, expects, open)
    if (next === undefined) return positionOf(text, at)
    expects = next
  }
}

/** @returns `undefined` if the scalar is not allowed here */
function afterScalar(scalar: string, expects: Expected): Expected | undefined {
  if (expects.startsWith('name') && scalar.startsWith('"')) return ':'
  return expects.startsWith('value') ? ', or end' : undefined
}

/** Updates `open`, the brackets that are not closed yet. @returns `undefined` if the character is not allowed here */
function afterPunctuation(char: string, expects: Expected, open: ('{' | '[')[]): Expected | undefined {
  const inside = open.at(-1)
  if (expects.startsWith('value') && (char === '{' || char === '[')) {
    open.push(char)
    return char === '{' ? 'name or }' : 'value or ]'
  }
  if (expects === ':' && char === ':') return 'value'
  if (expects === ', or end' && char === ',') return inside === '{' ? 'name' : 'value'
  const closesObject = char === '}' && inside === '{' && /end|}/.test(expects)
  const closesList = char === ']' && inside === '[' && /end|]/.test(expects)
  if (!closesObject && !closesList) return undefined
  open.pop()
  return ', or end'
}

function positionOf(text: string, at: number): TextPosition {
  // The error is after white space, except at the end of the text.
  const rest = text.slice(at)
  const before = text.slice(0, rest.trim() === '' ? text.trimEnd().length : at + rest.length - rest.trimStart().length)
  const lines = before.split('\n')
  return { line: lines.length, column: (lines.at(-1) ?? '').length + 1 }
}

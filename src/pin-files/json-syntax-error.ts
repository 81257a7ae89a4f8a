/**
 * Finds the position of a JSON syntax error. `JSON.parse` reports it only for some errors, and quotes the surrounding text, which may be a
 * password.
 */
interface TextPosition {
  /** Counted from 1. */
  readonly line: number
  readonly column: number
}

const tokens =
  /[ \t\n\r]*(?:([{}[\],:])|("(?:[^"\\\p{Cc}]|\\(?:["\\/bfnrt]|u[\da-fA-F]{4}))*"|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.])|(?:true|false|null)(?!\w)))/uy

/** @returns `undefined` if the text is JSON */
export function syntaxErrorPosition(text: string): TextPosition | undefined {
  const open: ('{' | '[')[] = []
  let expects: 'value' | 'value or ]' | 'name' | 'name or }' | ':' | ', or end' = 'value'
  tokens.lastIndex = 0
  for (let at = 0; ; at = tokens.lastIndex) {
    if (open.length === 0 && expects === ', or end') return text.slice(at).trim() === '' ? undefined : positionOf(text, at)
    const [, char, scalar = ''] = tokens.exec(text) ?? []
    if (char === undefined && scalar === '') return positionOf(text, at)
    const inside = open.at(-1)
    const isValueWanted = expects === 'value' || expects === 'value or ]'
    if (expects.startsWith('name') && scalar.startsWith('"')) expects = ':'
    else if (isValueWanted && scalar !== '') expects = ', or end'
    else if (isValueWanted && char === '{') {
      open.push('{')
      expects = 'name or }'
    } else if (isValueWanted && char === '[') {
      open.push('[')
      expects = 'value or ]'
    } else if (expects === ':' && char === ':') expects = 'value'
    else if (expects === ', or end' && char === ',') expects = inside === '{' ? 'name' : 'value'
    else if ((char === '}' && inside === '{' && /end|}/.test(expects)) || (char === ']' && inside === '[' && /end|]/.test(expects))) {
      open.pop()
      expects = ', or end'
    } else return positionOf(text, at)
  }
}

function positionOf(text: string, at: number): TextPosition {
  // The error is after white space, except at the end of the text.
  const rest = text.slice(at)
  const before = text.slice(0, rest.trim() === '' ? text.trimEnd().length : at + rest.length - rest.trimStart().length)
  const lines = before.split('\n')
  return { line: lines.length, column: (lines.at(-1) ?? '').length + 1 }
}

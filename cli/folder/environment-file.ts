/**
 * Reads a file as systemd reads an `EnvironmentFile=`. That differs from a shell and from Node's `parseEnv`: `export` makes a line invalid,
 * a comment needs a line of its own, and quotes count only at the beginning of a value.
 *
 * @see https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#EnvironmentFile=
 */

export interface EnvironmentFile {
  readonly variables: Readonly<Record<string, string>>
  /** Lines that are unlikely to do what their author meant. The messages quote nothing, because the file holds secrets. */
  readonly warnings: readonly { readonly line: number; readonly message: string }[]
}

/** A quote that is never closed ends with the file. */
const quotedPart = /[ \t]*(?:'([^']*)'?|"((?:\\.|[^"\\])*)"?)/gs
const bareRest = /(?:\\.?|[^\r\n\\])*/s
const comment = /[#;][^\r\n]*/
const nameText = /[^ \t\r\n][^=\r\n]*/
const statement = new RegExp(
  `${comment.source}|(?<name>${nameText.source})(?:=(?<quoted>(?:${quotedPart.source})*)[ \\t]*(?<bare>${bareRest.source}))?`,
  'gs'
)
const validName = /^([A-Za-z_]\w*)[ \t]*$/

export function parseEnvironmentFile(text: string): EnvironmentFile {
  const variables = new Map<string, string>()
  const warnings: EnvironmentFile['warnings'][number][] = []
  for (const match of text.matchAll(statement)) {
    const warn = (message: string): void => void warnings.push({ line: text.slice(0, match.index).split('\n').length, message })
    const { name, quoted = '', bare } = match.groups ?? {}
    const [, variable] = validName.exec(name ?? '') ?? []
    if (name === undefined) {
      if (match[0].endsWith('\\')) warn('before version 254, systemd also ignores the next line: remove the backslash from this comment')
    } else if (variable === undefined || bare === undefined) warn(`systemd ignores this line: ${adviceFor(name)}`)
    else {
      variables.set(variable, unquote(quoted) + unescapeBare(bare))
      if (/(^|\s)#/.test(bare)) warn('systemd keeps "#" and what follows in the value: give a comment its own line, or quote the value')
    }
  }
  return { variables: Object.fromEntries(variables), warnings }
}

function adviceFor(name: string): string {
  if (name.startsWith('\ufeff')) return 'save the file without a byte order mark'
  return /^export\s/.test(name) ? 'remove "export"' : 'write NAME=value'
}

/** In double quotes, a backslash joins two lines, or escapes one of the four characters that are special to a shell. */
function unquote(parts: string): string {
  return parts.replace(quotedPart, (_, single?: string, double = '') => single ?? double.replace(/\\(?:\n|(["\\`$]))/g, '$1'))
}

/** Without quotes, a backslash joins two lines or escapes any character, and blanks at the end are dropped. */
function unescapeBare(text: string): string {
  return text.replace(/\\(?:[\r\n]|$|(.))|[ \t]+$/gs, '$1')
}

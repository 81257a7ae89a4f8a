/** Reads CSV files with the columns cid, name and type, as spreadsheets export them: separated by commas, semicolons or tabs. */
import { shorten, tryCid } from '../text/codec.ts'

interface TableRow {
  readonly cid: string
  readonly name: string
  /** As in a list of Kubo; empty if the table does not say it. */
  readonly type: string
}

const columnNames = ['cid', 'name', 'type']
/** Columns with pin options that a table cannot express. The type of a file is not an option. */
const optionNames = /expir|replic|cop(y|ies)|mode|(?<!(mime|content|media|file).?)type|origin|alloc|meta/

/** Whether text has a CID, or what may be a mistyped or shortened one. */
export function mayHaveCid(text: string): boolean {
  const isLikeCid = (word: string): boolean =>
    /^(Qm|ba[fg])\w*\d|^(Qm|ba[fg])\w{10}|^(?=.*\d)(?=.*[a-z])\w{32}/.test(word) || tryCid(word) !== undefined
  return text.split(/[^A-Za-z0-9]+/).some(word => word.length >= 5 && isLikeCid(word))
}

interface TableOptions {
  /** The other columns cannot be lost, so they may have any names and values. */
  readonly needsOnlyCids: boolean
}

export class PinTable {
  /** Columns that are not used. */
  readonly unused: readonly string[]
  readonly #separator: string
  readonly #cell: RegExp
  readonly #columns: readonly string[]
  readonly #needsOnlyCids: boolean
  /** The first lines of a row whose name contains a line break. */
  #open = ''

  /** @throws Error for a column with pin options, and for two columns of the same name */
  private constructor(head: string, separator: string, { needsOnlyCids }: TableOptions) {
    this.#needsOnlyCids = needsOnlyCids
    this.#separator = separator
    // A quote opens a cell only at its beginning, so that 5" is a name.
    this.#cell = new RegExp(`[^\\S\\t]*(?:"((?:[^"]|"")*)"[^\\S\\t]*|([^${separator}"\\s][^${separator}]*|))(${separator}|$)`, 'y')
    // Spreadsheets write as many columns as the widest row has, so some may be empty.
    this.#columns = this.#cellsOf(head).map(name => name.trim().toLowerCase())
    this.unused = this.#columns.filter(name => name !== '' && !columnNames.includes(name))
    const twice = (needsOnlyCids ? ['cid'] : columnNames).find(name => this.#columns.indexOf(name) !== this.#columns.lastIndexOf(name))
    if (twice !== undefined) throw new Error(`two columns have the name "${twice}": leave one, or name the other one differently`)
    const option = needsOnlyCids ? undefined : this.unused.find(name => optionNames.test(name))
    if (option !== undefined)
      throw new Error(
        `the column "${shorten(option)}" cannot be read: a table has cid, name and type, so take it out, or write the pins as JSON`
      )
  }

  /** @returns `undefined` if the line is not the header of a table */
  static under(head: string, options: TableOptions): PinTable | undefined {
    if (!/(^|[,;\t"])\s*cid\s*($|[,;\t"])/i.test(head)) return undefined
    return new PinTable(head, /[,;\t]/.exec(head)?.[0] ?? ',', options)
  }

  /** Whether the next line continues a row. */
  get isInRow(): boolean {
    return this.#open !== ''
  }

  /** @returns `undefined` for an empty row, and for one that continues on the next line */
  read(line: string): TableRow | undefined {
    const isInRow = this.isInRow
    const text = isInRow ? `${this.#open}\n${line}` : line
    this.#open = ''
    if (text.includes('"') && ((isInRow && !line.includes('"')) || this.#hasOpenCell(text))) {
      this.#open = text
      if (text.length > rowLengthMax) throw new Error('a quote in it has no end')
      return undefined
    }
    const cells = this.#cellsOf(text)
    if (cells.every(cell => cell.trim() === '')) return undefined
    const isLost = (cell: string): boolean => (this.#needsOnlyCids ? mayHaveCid(cell) : cell.trim() !== '')
    const extra = cells.find((cell, index) => (this.#columns[index] ?? '') === '' && isLost(cell))
    if (extra !== undefined)
      throw new Error(`"${shorten(extra)}" stands in a column without a head: is a name with a separator in it not in quotes?`)
    if (isInRow && cells.some(cell => this.#hasRows(cell)))
      throw new Error('a quote in it has no end: there are other CIDs before the next quote')
    const [cid, name = '', type = ''] = columnNames.map(column => cells[this.#columns.indexOf(column)])
    const isShort = this.#columns.includes('name') && cells.length < this.#columns.findLastIndex(column => column !== '') + 1
    if (cid === undefined || (isShort && !this.#needsOnlyCids))
      throw new Error(`it has ${cells.length} columns, and the header ${this.#columns.length}`)
    const row = { cid: cid.trim(), name, type: type.trim().toLowerCase() }
    // An indirect pin is only a block of another one, so no command means it.
    return this.#needsOnlyCids ? { cid: row.cid, name: '', type: row.type === 'indirect' ? row.type : '' } : row
  }

  /** Must be called after the last line. @throws Error if a row is incomplete */
  end(): void {
    if (this.#open !== '') throw new Error('a quote in it has no end')
  }

  /** Whether the last cell of a row begins with a quote and has no end. */
  #hasOpenCell(text: string): boolean {
    this.#cell.lastIndex = 0
    let at = 0
    for (let found = this.#cell.exec(text); found !== null; found = this.#cell.exec(text)) {
      if (found[3] === '') return false
      at = this.#cell.lastIndex
    }
    return /^[^\S\t]*"(?:[^"]|"")*$/.test(text.slice(at))
  }

  /** Whether a cell over several lines has swallowed other rows. */
  #hasRows(cell: string): boolean {
    return cell
      .split('\n')
      .slice(1)
      .some(line => line.split(this.#separator).some(part => tryCid(part.trim()) !== undefined))
  }

  /** Splits a row. A quoted cell may contain separators and line breaks; `""` stands for a quote. Spaces around a cell are removed. */
  #cellsOf(row: string): readonly string[] {
    const cells: string[] = []
    const text = row.replace(/[\r\n]+$/, '')
    this.#cell.lastIndex = 0
    for (;;) {
      const found = this.#cell.exec(text)
      if (found === null) throw new Error('behind a name in quotes stands more than a separator: write a quote in it as ""')
      cells.push(found[1]?.replaceAll('""', '"') ?? (found[2] ?? '').trim())
      if (found[3] === '') return cells
    }
  }
}

/** Longest row. A longer one has a quote that is never closed. */
const rowLengthMax = 64 << 10

/** Reads CSV files with the columns cid, name and type, as spreadsheets export them: separated by commas, semicolons or tabs. */
import { CsvError, parse } from 'csv-parse/sync'
import { tryParse } from '../errors.ts'
import { shorten, tryCid } from '../text/codec.ts'
import { mayHaveCid } from '../text/typed-cid.ts'

interface TableRow {
  readonly cid: string
  readonly name: string
  /** The types are those of Kubo's lists. It is empty if the table does not say it. */
  readonly type: string
}

const columnNames = ['cid', 'name', 'type']
/** Columns with these names have pin options that a table cannot express. The type of a file is not an option. */
const optionNames = /expir|replic|cop(y|ies)|mode|(?<!(mime|content|media|file).?)type|origin|alloc|meta/

interface TableOptions {
  /** The other columns cannot be lost, so they may have any names and values. */
  readonly needsOnlyCids: boolean
}

export class PinTable {
  /** These columns are not read. */
  readonly unused: readonly string[]
  readonly #separator: string
  readonly #columns: readonly string[]
  readonly #needsOnlyCids: boolean
  /** This keeps the first lines of a row that has a line break in a cell. */
  #open = ''

  /** @throws Error for a column with pin options, and for two columns of the same name */
  private constructor(head: string, separator: string, { needsOnlyCids }: TableOptions) {
    this.#needsOnlyCids = needsOnlyCids
    this.#separator = separator
    const names = this.#cellsOf(head)
    if (names === undefined) throw new Error('a quote in it has no end')
    // Spreadsheets write as many columns as the widest row has, so some may be empty.
    this.#columns = names.map(name => name.trim().toLowerCase())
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
    return new PinTable(head, separatorOf(head), options)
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
    // Only a quote can end an open cell, so a long cell is not parsed again for each of its lines.
    const cells = isInRow && !line.includes('"') ? undefined : this.#cellsOf(text)
    if (cells === undefined) {
      this.#open = text
      if (text.length > rowLengthMax) throw new Error('a quote in it has no end')
      return undefined
    }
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

  /** Call this after the last line. @throws Error if a row is incomplete */
  end(): void {
    if (this.#open !== '') throw new Error('a quote in it has no end')
  }

  /** Whether a cell over several lines has swallowed other rows. */
  #hasRows(cell: string): boolean {
    return cell
      .split('\n')
      .slice(1)
      .some(line => line.split(this.#separator).some(part => tryCid(part.trim()) !== undefined))
  }

  /** Splits a row, and removes the spaces around its cells. @returns `undefined` if the last cell has a quote that is still open */
  #cellsOf(row: string): readonly string[] | undefined {
    try {
      // With `relax_quotes`, a quote opens a cell only at its beginning, so that 5" is a name.
      return parse(row, { delimiter: this.#separator, record_delimiter: '\n', trim: true, relax_quotes: true })[0] ?? []
    } catch (error) {
      if (error instanceof CsvError && error.code === 'CSV_QUOTE_NOT_CLOSED') return undefined
      throw new Error('behind a name in quotes stands more than a separator: write a quote in it as ""', { cause: error })
    }
  }
}

/**
 * The separator that makes `cid` a column of its own, because a heading may contain the others, as in `Size, MB;cid`.
 * If several do, tabs and semicolons are the less likely to be a part of a heading.
 */
function separatorOf(head: string): string {
  const hasCidColumn = (delimiter: string): boolean => {
    const [cells = []] = tryParse(() => parse(head, { delimiter, trim: true, relax_quotes: true })) ?? []
    return cells.length > 1 && cells.some(cell => cell.trim().toLowerCase() === 'cid')
  }
  return ['\t', ';', ','].find(hasCidColumn) ?? /[,;\t]/.exec(head)?.[0] ?? ','
}

/** A longer row than this has a quote that is never closed. */
const rowLengthMax = 64 << 10

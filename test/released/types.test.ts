/** The compiler compares each type that the last release exported with the type of that name today. */
import assert from 'node:assert/strict'
import { mkdtempDisposableSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { compile, type Declarations, declarationsIn, exportedTypes, root, unpack, writeDeclarations } from './declarations.ts'

const recorded = unpack(readFileSync(join(import.meta.dirname, 'recorded/types.txt'), 'utf8'))
const values: string[] = JSON.parse(readFileSync(join(import.meta.dirname, 'recorded/exports.json'), 'utf8'))['index.ts']
const current = declarationsIn(root)

/** Assignability overlooks a lost optional member or parameter. `Members` makes all of them required, at every depth. */
const preamble = `
import type * as Old from './old/index.js'
import type * as New from 'flotilla'
type Fits<From extends To, To> = From
type Members<T> = 0 extends 1 & T ? unknown
  : T extends string | number | boolean | bigint | null | undefined | void | Uint8Array | AbortSignal | Blob ? T
  : T extends (...given: infer Given) => infer Result ? { given: Members<Omit<Required<Given>, keyof []>>; result: Members<Result> }
  : T extends Promise<infer Item> | AsyncIterable<infer Item> | Iterable<infer Item> ? { item: Members<Item> }
  : { [Key in keyof T]-?: Members<T[Key]> }
type Values = Fits<typeof New, Pick<typeof Old, ${values.map(name => `"${name}"`).join(' | ')}>>
type Client = Fits<Members<New.FlotillaClient>, Members<Old.FlotillaClient>>
type Codes = Fits<import('./old/problem-codes.ts').RecordedCode, New.ProblemCode>
`

test('each exported type of the last release is assignable to and from that of today, and has lost no member', () => {
  const names = exportedTypes(recorded)
  assert.ok(names.size > 100)
  const checks = [...names].flatMap(name => {
    const type = name === 'Brand' ? "Brand<string, 'a'>" : name
    const reading = [
      `type Read${name} = Fits<New.${type}, Old.${type}>`,
      `type Complete${name} = Fits<Members<New.${type}>, Members<Old.${type}>>`
    ]
    const writing = [`type Written${name} = Fits<Old.${type}, New.${type}>`]
    // Only this type may gain required members, as its documentation says.
    if (name === 'TypedClusterApi') return reading
    return [...reading, ...writing]
  })
  assert.equal(errorsOf(preamble + checks.join('\n')), '')
})

function errorsOf(program: string): string {
  using folder = mkdtempDisposableSync(join(tmpdir(), 'flotilla-types-'))
  writeDeclarations(
    join(folder.path, 'old'),
    edited(recorded, text => withCurrentCodes(structural(text)))
  )
  writeDeclarations(join(folder.path, 'new'), edited(current, structural))
  symlinkSync(join(root, 'node_modules'), join(folder.path, 'node_modules'))
  writeFileSync(join(folder.path, 'checks.ts'), program)
  const compilerOptions = {
    module: 'preserve',
    target: 'esnext',
    strict: true,
    exactOptionalPropertyTypes: true,
    skipLibCheck: true,
    noEmit: true,
    types: [],
    paths: { flotilla: ['./new/index.d.ts'] }
  }
  writeFileSync(join(folder.path, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.ts'] }))
  return stripVTControlCharacters(compile('-p', folder.path, '--pretty'))
}

function edited(files: Declarations, edit: (text: string) => string): Declarations {
  return new Map(Array.from(files, ([path, text]) => [path, edit(text)]))
}

/** Private fields and unique symbols would make two copies of one declaration incompatible. */
function structural(text: string): string {
  return text.replaceAll('#private;', '').replace(/const (\w+): unique symbol/g, "const $1: '$1'")
}

/** A release may add problem codes. The preamble checks that none is lost. */
function withCurrentCodes(text: string): string {
  return text.replace(
    /^export type ProblemCode = (.*)/m,
    "export type ProblemCode = import('flotilla').ProblemCode\nexport type RecordedCode = $1"
  )
}

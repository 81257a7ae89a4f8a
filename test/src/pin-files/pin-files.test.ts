/** Files as people have them: read where their meaning is certain, else refused in one sentence with the line. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { gzipSync, zstdCompressSync } from 'node:zlib'
import { pinFromJson } from '../../../src/api/json/pins.ts'
import { isFault } from '../../../src/errors.ts'
import { exportLine, lineBytesMax } from '../../../src/pin-files/lines.ts'
import { cidsInFile, type PinFileNotes, pinsInFile, targetsInFile } from '../../../src/pin-files/pin-files.ts'
import type { Pin } from '../../../src/types.ts'
import { inline, testCid } from '../../support/cids.ts'
import fc from '../../support/fast-check.ts'
import { examplePin } from '../../support/pins.ts'
import { collect, streamOf } from '../../support/stream.ts'

const [a, b] = [inline('a'), inline('b')]
const both: readonly Pin[] = [
  { ...examplePin, cid: a, name: 'Zürich', metadata: { '{': '"}],\\' } },
  { ...examplePin, cid: b, name: 'x\ny' }
]
const documents = both.map(pin => JSON.parse(exportLine(pin)))

async function read(file: string | Uint8Array, pieceBytes = 7): Promise<{ pins: readonly Pin[]; notes: PinFileNotes }> {
  const notes: PinFileNotes = { isExport: true, isList: false, indirect: 0 }
  const bytes = Buffer.from(file)
  const pieces = async function* () {
    for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes)
  }
  const all = await collect(pinsInFile(pieces(), notes))
  return { pins: all.map(({ unstated: _, ...pin }) => pin), notes }
}

test('JSON is read however it is laid out and encoded', async () => {
  const lines = both.map(exportLine).join('')
  const layouts: readonly string[] = [
    lines,
    lines.trimEnd(),
    lines.replaceAll('\n', '\r\n\r\n'),
    lines.replaceAll('\n', ' '),
    lines.replaceAll('\n', ''),
    documents.map(document => JSON.stringify(document, null, 2)).join('\n'),
    JSON.stringify(documents),
    JSON.stringify(documents, null, '\t'),
    `[\n${documents.map(document => JSON.stringify(document)).join(',\n')}\n]`
  ]
  for (const [position, layout] of layouts.entries()) {
    const utf16 = Buffer.from(`\ufeff${layout}`, 'utf16le')
    const packed = gzipSync(utf16)
    for (const file of [
      layout,
      `\ufeff${layout}`,
      utf16,
      utf16.subarray(2),
      Buffer.from(utf16).swap16().subarray(2),
      Buffer.from(utf16).swap16(),
      gzipSync(layout),
      packed,
      gzipSync(packed)
    ]) {
      for (const pieceBytes of [1, 1_000]) {
        const { pins, notes } = await read(file, pieceBytes)
        assert.deepEqual(pins, both, `layout ${position}`)
        // What a peer can read by itself.
        assert.equal(notes.isExport, file === layout && position < 3, `layout ${position}`)
      }
    }
  }
})

test('exports of earlier versions of ipfs-cluster are read', async () => {
  const pin = (changes: Partial<Pin>) => ({ ...pinFromJson({ cid: a }), replicationMin: -1, replicationMax: -1, ...changes })
  const factors = { replication_factor_min: -1, replication_factor_max: -1, allocations: [] }
  const exports: readonly (readonly [object, Pin])[] = [
    [{ cid: a, name: 'n', ...factors, recursive: true }, pin({ name: 'n' })],
    [{ cid: a, name: '', ...factors, recursive: false }, pin({ mode: 'direct', maxDepth: 0 })],
    [{ cid: a, ...factors, shard_size: 0, type: 2, max_depth: -1, reference: '' }, pin({})],
    [
      { cid: { '/': a }, ...factors, type: 4, max_depth: 0, reference: { '/': b } },
      pin({ type: 'meta-pin', mode: 'direct', maxDepth: 0, reference: b })
    ],
    [
      { cid: { '/': a }, ...factors, metadata: null, pin_update: { '/': b }, type: 2, max_depth: -1, reference: null },
      pin({ pinUpdate: b })
    ]
  ]
  for (const [document, expected] of exports) {
    const { pins, notes } = await read(JSON.stringify([document], null, 2))
    assert.deepEqual(pins, [expected])
    assert.deepEqual([notes.isExport, notes.isList], [false, false])
  }
  await assert.rejects(read(`{"cid":"${a}","type":1}`), /line 1: the field "type" is not/)
})

test('lists of ipfs, of CIDs and of tables are read, with their names', async () => {
  const named = (name: string) => [pinFromJson({ cid: a, name }), pinFromJson({ cid: b })]
  const lists: readonly (readonly [string, string])[] = [
    [`${a}\n\n${b}\n`, ''],
    [`${a} recursive\n${b} recursive\n${inline('c')} indirect\n`, ''],
    [`${a} recursive size,cid\n${b} recursive\n`, 'size,cid'],
    [`${a} recursive a name\n${b} recursive\n`, 'a name'],
    [`{"Keys":{"${a}":{"Type":"recursive","Name":"n"},"${b}":{"Type":"recursive"}}}`, 'n'],
    [`{"Cid":"${a}","Type":"recursive","Name":"n"}\n{"Cid":"${b}","Type":"recursive"}`, 'n'],
    [`cid,name\n${a},"a ""quoted"", name"\n${b},\n`, 'a "quoted", name'],
    [`\ufeffName;CID\r\nn;${a}\r\n;${b}\r\n`, 'n'],
    // As spreadsheets write them: empty rows and columns, a line about the separator, line breaks in cells.
    [`sep=;\r\ncid;name;;\r\n${a};n;;\r\n;;;\r\n ${b} ;;;\r\n`, 'n'],
    [`"sep=,"\n"cid","name"\n"${a}","n"\n"${b}",""\n`, 'n'],
    [`size;cid;name\n7;${a};n\0\0\n8;${b};\n`, 'n'],
    [`cid\tname\n${a}\t"n, m; ""o"""\n${b}\t\n`, 'n, m; "o"'],
    [`cid;name\n${a};"two\nlines; really"\n${b};\n`, 'two\nlines; really'],
    [`cid,name\r${a},n\r${b},`, 'n'],
    [`${a}\r${b}\r`, ''],
    [`ipfs://${a}\n/ipfs/${b}\n`, ''],
    [`["${a}", "${b}"]`, ''],
    // As "jq .cid", a browser and a person write them.
    [`"${a}"\n"${b}"\n`, ''],
    [`https://ipfs.io/ipfs/${a}\nhttps://${b}.ipfs.dweb.link/\n`, ''],
    [`/ipfs/${a}/\n\u200b${b}\n`, ''],
    [`# mine\n${a} # the first\n  # and\n${b},\n`, ''],
    // A pinning service: "ipfs pin remote ls", the same as JSON, and its own answer.
    [`${a}\tpinned\tn m\n${b}\tqueued\t\n`, 'n m'],
    [`{"Status":"pinned","Cid":"${a}","Name":"n"}\n{"Status":"pinning","Cid":"${b}","Name":""}\n`, 'n'],
    [`{"count":2,"results":[{"status":"pinned","pin":{"cid":"${a}","name":"n"}},{"status":"pinned","pin":{"cid":"${b}"}}]}`, 'n'],
    // A type, as in the lists of Kubo.
    [`cid,type\n${a},recursive\n${b},Recursive\n${inline('c')},indirect`, ''],
    // A quote that opens no cell is an ordinary character.
    [`cid,name\n${a},5" disk\n${b},`, '5" disk'],
    [`[\n  "${a}",\n  "${b}"\n]\n`, '']
  ]
  for (const [file, name] of lists) {
    const { pins, notes } = await read(file)
    assert.deepEqual(pins, named(name), file)
    assert.equal(notes.isExport, false)
    assert.equal(notes.indirect, file.includes('indirect') ? 1 : 0)
  }
  assert.equal((await read(`${a} direct`)).pins[0]?.maxDepth, 0)
})

test('a list is as long as it is, also on one line', async () => {
  const cids = Array.from({ length: 25_000 }, (_, seed) => testCid(seed))
  const name = 'a name with {, }, [, ], \\"quotes\\", and \\\\'
  const layouts = [
    `{"Keys":{${cids.map(cid => `"${cid}":{"Type":"recursive","Name":"${name}"}`).join()}}}\n`,
    `{\n  "Keys": {\n${cids.map(cid => `    "${cid}": {\n      "Name": "${name}",\n      "Type": "recursive"\n    }`).join(',\n')}\n  }\n}`,
    `[${cids.map(cid => `{"cid":"${cid}","name":"${name}"}`).join()}]`
  ]
  for (const layout of layouts) {
    assert.ok(layout.length > 2 << 20)
    const { pins } = await read(layout, 50_001)
    assert.deepEqual(
      pins.map(({ cid }) => cid),
      cids
    )
    assert.deepEqual(new Set(pins.map(pin => pin.name)), new Set([JSON.parse(`"${name}"`)]))
  }
  await assert.rejects(read(`${a}${','.repeat(2 << 20)}`, 1 << 16), /^ClusterError: line 1: "bafkqaalb,,/)
  await assert.rejects(read(`{${a}${','.repeat(2 << 20)}`, 1 << 16), /^ClusterError: line 1/)
})

test('what a pinning service knows of a pin is kept, and what had failed there is counted', async () => {
  const created = '2026-05-11T10:17:41Z'
  const pin = {
    cid: a,
    name: 'n',
    meta: { app: 'x' },
    origins: ['/ip4/10.0.0.1/tcp/4001/p2p/12D3KooWBhSz3aRQrPbVYtVdGcdFBEQnnkQDEAqF8dgvnrJfFLEE']
  }
  const results = [{ requestid: '7', status: 'failed', created, pin, delegates: [], info: {} }]
  for (const file of [JSON.stringify({ count: 1, results }), JSON.stringify(results[0])]) {
    const { pins, notes } = await read(file)
    assert.deepEqual(pins, [pinFromJson({ cid: a, name: 'n', metadata: pin.meta, origins: pin.origins, timestamp: created })])
    assert.deepEqual([notes.isList, notes.isExport, notes.failedThere], [true, false, 1])
  }
  const undated = await read(JSON.stringify({ ...results[0], created: '1969-12-31T23:50:00.123400123Z' }))
  assert.equal(undated.pins[0]?.timestamp, 0)
})

test('a list for commands has CIDs and paths, one a line, and nothing is lost of what else a line says', async () => {
  const targets = (file: string) => collect(targetsInFile(streamOf([Buffer.from(file)])))
  assert.deepEqual(await targets(`# mine\r\n${a} # one\r\n/ipns/docs.ipfs.tech #two\r\n/ipfs/${b}/Track #1.flac\r\n`), [
    a,
    '/ipns/docs.ipfs.tech',
    `/ipfs/${b}/Track #1.flac`
  ])
  const refused = [
    [`${a}\n${b} recursive name\n`, /^line 2: expected a CID or a path alone: "flotilla state import" reads lists with names/],
    ['cid,name\n', /^line 1: expected a CID or a path alone/],
    [exportLine(examplePin), /^line 1: expected a CID or a path alone/],
    [`${a}\n${a}x\n`, /^line 2: ".*x" is neither a CID nor a path/],
    ['\n', /there are no CIDs in it/]
  ] as const
  for (const [file, message] of refused)
    await assert.rejects(targets(file), error => message.test((error as Error).message) || assert.fail(String(error)))
})

test('what is not certain is refused with its line and its cause', async () => {
  const good = exportLine(examplePin)
  const latin1 = Buffer.concat([Buffer.from(good), Buffer.from('{"name":"Zürich"}', 'latin1')])
  const refused: readonly (readonly [string | Uint8Array, RegExp])[] = [
    ['', /there are no pins in it/],
    ['\n \n', /there are no pins in it/],
    [latin1, /^line 2 is not UTF-8: .* such as ANSI/],
    [gzipSync(good).subarray(0, -12), /compressed by gzip, and cut off or damaged/],
    [zstdCompressSync(good), /^line 1 is not UTF-8: .* unpack it if it is an archive$/],
    [Buffer.from(`\ufeff${good}`, 'utf16le').subarray(0, -1), /begins as UTF-16, but goes on as something else/],
    [gzipSync(Buffer.from(`\ufeff${good}`, 'utf16le')).subarray(0, -12), /compressed by gzip, and cut off or damaged/],
    [Buffer.from('PK\u0003\u0004 and more'), /a zip archive or a workbook: .* as CSV/],
    [`["${a}" "${b}"]`, /^line 1: it is not a JSON document/],
    [`["${a}`, /^line 1: it is not a JSON document/],
    [`${a} indirect\n`, /all pins in it are indirect/],
    [`${a} |  | PIN | Repl. Factor: -1 | Allocations: [everywhere]`, /a list for people: take what "ipfs-cluster-ctl --enc=json/],
    [`${a}  3 copies  name\n`, /a list for people/],
    [`cid,name\n${a},"n\n`, /^line 2: a quote in it has no end/],
    [`cid,name\n${a},"n\n${`${b},m\n`.repeat(3_000)}`, /^line 2: a quote in it has no end/],
    [`cid,name\n${a},"n\n${b},m\n${a},"o"\n`, /^line 2: behind a name in quotes stands more/],
    [`cid,name\n${a},"n\n${b},m"\n`, /^line 2: a quote in it has no end: there are other CIDs before/],
    [`cid,name\n${a},"Best" of\n`, /^line 2: behind a name in quotes stands more/],
    [`cid,"name\n${a},n\n`, /^line 1: a quote in it has no end/],
    [`cid,name,cid\n${a},n,${b}\n`, /^line 1: two columns have the name "cid"/],
    [`cid,type\n${a},rekursiv\n`, /^line 2: the type of pin .* is neither recursive nor direct/],
    [`${a}\n/ipfs/${b}/x\n`, /^line 2: .* is a path, and only a CID/],
    [`{"Keys":{"${a}":{"Type":"recursive"},\n"${b}":{"Type":"rec`, /^line 2: what begins there has no end/],
    [`{"Keys":{"${a}":{"Type":"recursive"}}`, /^line 1: what begins there has no end/],
    [`{"Keys":{"${a}":{"Type":"recursive"} "${b}":{}}}`, /^line 1: it is not a JSON document/],
    [`cid,name\n${a},n, m`, /^line 2: "m" stands in a column without a head/],
    [`cid,name\n${a},n,"m\no"`, /^line 2: "m\\no" stands in a column without a head/],
    [`{"cid":"${a}","na\\r\\nme":"x"}`, /^line 1: the field "na\\nme" is not known/],
    [`cid,name\n${a},n,${'m'.repeat(1_000)}`, /^line 2: "m{120}…" stands in a column without a head/],
    [`{"cid":"${a}","${'m'.repeat(1_000)}":"x"}`, /^line 1: the field "m{120}…" is not known/],
    [`cid,${'m'.repeat(1_000)}copies\n${a},7`, /^line 1: the column "m{120}…" cannot be read/],
    [`${good}${good.slice(0, 90)}`, /^line 2: what begins there has no end: the file is cut off/],
    [`[${good.trim()},\n`, /^line 1: what begins there has no end/],
    [`${good}{"cid":"${a}"\n${good}`, /^line 2: it is not a JSON document/],
    [`${good}{\r\n  "cid": "${a}"\r\n  "name": "n"\r\n}`, /^line 4: it is not a JSON document/],
    [`${good}{"cid":${'['.repeat(100_000)},${']'.repeat(100_000)}}`, /^line 2: it is not a JSON document/],
    [`${good}{"cid":"${a}",}\n${good}`, /^line 2: it is not a JSON document/],
    [`${good}\n{"cid":"${a}","naem":"x"}`, /^line 3: the field "naem" is not known: did you mean "name"/],
    [`{"cid":"${a}","title":"x"}`, /^line 1: the field "title" is not known: a pin has .*name/],
    [`{"cid":"${a}","replication_factor_min":2}`, /^line 1: the field "replication_factor_max" is missing/],
    [`{"cid":"${a}","type":"pni"}`, /^line 1: the field "type" is not one of pin/],
    [`{"cid":"${a}","mode":"Direct"}`, /^line 1: the field "mode" is neither/],
    [`{"cid":"${a}","peer_map":{}}`, /^line 1: it is the status of a pin/],
    [`${a}\nnonsense\n`, /^line 2: "nonsense" is not a CID/],
    [`${a},name\n`, /^line 1: expected an export, .* a table whose first line is "cid,name"/],
    [`cid,expires\n${a},7`, /^line 1: the column "expires" cannot be read: a table has cid, name and type, so take it out/],
    [`{"cid":"${a}","replication_factor_min":2,"replication_factor_max":null}`, /^line 1: the field "replication_factor_max" is missing/],
    [`cid,name\n${a}`, /^line 2: it has 1 columns, and the header 2/],
    [`${good}${'x'.repeat(lineBytesMax + 1)}`, /^line 2 is longer than 16 MiB/],
    [`{"cid":"${a}","name":[\n${`"${'x'.repeat(1_000)}",\n`.repeat(lineBytesMax / 1_000)}`, /^line 1: what begins there is longer/]
  ]
  for (const [file, message] of refused) {
    await assert.rejects(
      read(file, 1 << 16),
      error => (isFault(error, 'invalid') || isFault(error, 'refused')) && message.test(error.message),
      `${message}`
    )
  }
})

test('any text is read, or refused in one sentence', async () => {
  const piece = fc.constantFrom(
    '{',
    '}',
    '[',
    ']',
    ',',
    ':',
    '"',
    '\\',
    '\n',
    ' ',
    a,
    `"cid":"${a}"`,
    'cid,name\n',
    'recursive',
    '{"Keys":{',
    '# ',
    'cid,type\n',
    '\tpinned\t',
    '\ufeff',
    '\0',
    '1'
  )
  const holds = fc.property(fc.array(piece, { maxLength: 12 }), async pieces => {
    try {
      await read(pieces.join(''), 5)
    } catch (error) {
      assert.ok(isFault(error, 'invalid') || isFault(error, 'refused'), String(error))
      assert.doesNotMatch(error.message, /\n/)
    }
  })
  await fc.assert(holds, { seed: 3, numRuns: 3_000 })
})

test('the lists of hosting services give CID and name, and their other fields are named', async () => {
  const file = { name: 'n', cid: a, mime_type: 'text/plain' }
  const row = { ipfs_pin_hash: a, date_unpinned: null, metadata: { name: 'n', keyvalues: null } }
  for (const [list, name, unused] of [
    [{ count: 2, rows: [row, { ...row, ipfs_pin_hash: b, date_unpinned: '2024-01-01' }] }, 'n', ['metadata.keyvalues']],
    [[file], 'n', ['mime_type']],
    [{ data: { files: [{ ...file, name: null }] } }, '', ['mime_type']],
    [{ root: a, shards: [b] }, '', ['shards']],
    [{ results: [{ root: { '/': a }, shards: [] }] }, '', ['shards']],
    [{ name: 'n', cid: a, type: 'Car', dagSize: 2, pins: [] }, 'n', ['type', 'dagSize', 'pins']]
  ] as const) {
    const { pins, notes } = await read(JSON.stringify(list))
    assert.deepEqual([pins, notes.unknownFields, notes.isList, notes.isExport], [[pinFromJson({ cid: a, name })], unused, true, false])
  }
  assert.deepEqual((await read(`name,cid,mime_type\nn,${a},text/plain`)).notes.unusedColumns, ['mime_type'])
})

test('the pages of a service are counted together', async () => {
  const pagesOf = async (...pages: object[]) => (await read(pages.map(page => JSON.stringify(page)).join(''))).notes.servicePages
  const results = [{ status: 'pinned', pin: { cid: a } }]
  const first = { files: [{ cid: a, keyvalues: {} }], next_page_token: 'x' }

  assert.deepEqual(await pagesOf({ count: 3, results }, { count: 2, results }), { listed: 2, total: 3, hasNext: false })
  assert.deepEqual(await pagesOf(first), { listed: 1, total: 0, hasNext: true })
  assert.deepEqual(await pagesOf(first, { files: [] }), { listed: 1, total: 0, hasNext: false })
})

test('JSON of pins is a list only if it has nothing but CIDs, and each pin knows what its own line leaves out', async () => {
  assert.equal((await read(JSON.stringify([a, { cid: b }]))).notes.isList, true)
  assert.equal((await read(JSON.stringify([{ cid: a, name: 'site' }, b]))).notes.isList, false)
  const text = `${exportLine(examplePin)}${JSON.stringify({ ...documents[0], name: null, metadata: undefined })}`
  const pins = await collect(pinsInFile(streamOf([Buffer.from(text)]), { isExport: true, isList: false, indirect: 0 }))
  assert.deepEqual(
    pins.map(({ unstated }) => unstated),
    [undefined, ['name', 'metadata']]
  )
})

test('the separator of a table is found although a heading has another one', async () => {
  for (const table of [
    `Size, MB;cid;name\n1,5;${a};n, m`,
    `"Size, MB";cid;name\n1,5;${a};n, m`,
    `Size, MB; or GB\tname\tcid\n1,5\tn, m\t${a}`,
    `Size; MB,cid,name\n1;5,${a},"n, m"`,
    `sep=;\nSize, MB;name;CID\n1,5;n, m;${a}`
  ]) {
    const { pins } = await read(table)
    assert.deepEqual([pins.length, pins[0]?.cid, pins[0]?.name], [1, a, 'n, m'], table)
  }
})

test('a title and empty rows above the header of a table are skipped with a note, unless they may have a CID', async () => {
  const table = `cid;name\r\n${a};n\r\n`
  for (const [above, headerLine] of [
    ['Pins of the archive;\r\n;\r\n', 3],
    ['"";""\n', 2],
    ['sep=;\n"Two\nlines";\n\nExported 2026-05-11, 1.234 CIDs\n', 6]
  ] as const) {
    const { pins, notes } = await read(`${above}${table}`)
    assert.deepEqual([pins, notes.headerLine], [[pinFromJson({ cid: a, name: 'n' })], headerLine])
  }
  assert.equal((await read(table)).notes.headerLine, undefined)
  const cid = testCid(1)
  const refused = [
    [`Archive\n${cid};forgotten\n${table}`, 1],
    [`${cid.slice(0, -9)};cut off\n${table}`, 1],
    [`Contents of ${cid}\n${table}`, 1],
    [`Archive\n${a}\n`, 1],
    ['Archive\nof nothing\n', 1],
    [`${'Archive\n'.repeat(200)}${table}`, 1],
    [`Archive\n${table};without a CID\n`, 4],
    [`Archive\n${table}Total;1\n`, 4]
  ] as const
  for (const [file, line] of refused) await assert.rejects(read(file), new RegExp(`^ClusterError: line ${line}: `), file)
})

test('a command that needs only CIDs ignores the other columns, but no CID outside its column', async () => {
  const notes: string[] = []
  const cids = (text: string) => collect(cidsInFile(streamOf([Buffer.from(text)]), { onNote: note => notes.push(note) }))
  const text = `Archive\ncid,name,copies,type,name\n${a},n,3,pdf,m,a remark\n${b}\n${inline('c')},,,indirect\n`
  assert.deepEqual(await cids(text), [a, b])
  assert.match(notes.join(), /^the table begins in line 2/)
  await assert.rejects(cids(`cid,name\n${a},n,${b}\n`), /line 2: .* stands in a column without a head/)
  await assert.rejects(cids(`cid,name\n${a},n\n,forgotten\n`), /line 3: /)
})

test('a line of "flotilla pin ls" gives its CID, with any copies and with a size', async () => {
  const text = `${a}  everywhere, at least 2  site\n${b}  2 copies     1.0 KiB  other\n`
  assert.deepEqual(await collect(cidsInFile(streamOf([Buffer.from(text)]))), [a, b])
})

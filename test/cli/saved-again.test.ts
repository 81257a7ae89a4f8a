/**
 * Files as editors, Windows and spreadsheets save them again, and as people change them by hand. Each is read with the same values, or refused with the cause:
 * no value may become another one in silence.
 */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { suite, test } from 'node:test'
import { gzipSync } from 'node:zlib'
import { loadConfig } from '../../cli/config/file.ts'
import { readInvitation } from '../../cli/folder/invitation-file.ts'
import { identityOf } from '../../cli/folder/peer-folder.ts'
import { createIdentity, formatIdentity } from '../../cluster/net/identity.ts'
import { formatInvitation } from '../../src/api/json/invitation-line.ts'
import { pinsInFile } from '../../src/pin-files/pin-files.ts'
import { Secret } from '../../src/secret.ts'
import { parseMultiaddr } from '../../src/text/codec.ts'
import { inline } from '../support/cids.ts'
import { collect, streamOf } from '../support/stream.ts'

type Text = string
type Saved = Text | Buffer

const [a, b] = [inline('a'), inline('b')]
const own = resolve(import.meta.dirname, '../support')

/** The same content: only the bytes differ. */
const saved: Readonly<Record<string, (text: Text) => Saved>> = {
  'with a byte-order mark': text => `\ufeff${text}`,
  'as UTF-16 of Windows': text => Buffer.from(`\ufeff${text}`, 'utf16le'),
  'as UTF-16, the other way around': text => Buffer.from(`\ufeff${text}`, 'utf16le').swap16(),
  'with the line ends of Windows': text => text.replaceAll('\n', '\r\n'),
  'without a line end': text => text.trimEnd(),
  'with empty lines behind it': text => `${text}\n\n`,
  'with blanks at the ends of lines': text => text.replaceAll('\n', ' \n')
}
/** Another encoding, in which the name is written otherwise. */
const refusedEverywhere: Readonly<Record<string, readonly [(text: Text) => Saved, RegExp]>> = {
  'as ANSI': [text => Buffer.from(text, 'latin1'), /not UTF-8.* Save it as UTF-8/],
  'with a byte that went wrong': [text => Buffer.concat([Buffer.from(text.trimEnd()), Buffer.from([0xc3])]), /not UTF-8/],
  empty: [() => '', /no pins in it|not JSON|not an identity|is one line that/]
}

interface Sample {
  readonly text: Text
  readonly read: (saved: Saved) => Promise<unknown>
  readonly alsoRead?: Readonly<Record<string, (text: Text) => Saved>>
  readonly alsoRefused?: Readonly<Record<string, readonly [(text: Text) => Saved, RegExp]>>
}

async function pinsOf(saved: Saved): Promise<unknown> {
  return collect(pinsInFile(streamOf([Buffer.from(saved)]), { isExport: true, isList: false, indirect: 0 }))
}

async function inFolder<T>(name: string, saved: Saved, read: (folder: string) => Promise<T>): Promise<T> {
  const folder = await mkdtemp(join(tmpdir(), 'flotilla-saved-'))
  try {
    await writeFile(join(folder, name), saved)
    return await read(folder)
  } finally {
    await rm(folder, { recursive: true })
  }
}

const packed = { 'compressed by gzip': (text: Text) => gzipSync(text) }
const identity = formatIdentity(await createIdentity())
const samples: Readonly<Record<string, Sample>> = {
  'service.json': {
    text: (await readFile(join(own, 'go-service.json'), 'utf8')).replace('go-peer', 'Zürich'),
    read: saved =>
      inFolder('service.json', saved, async folder => {
        const { config, ignored } = await loadConfig(join(folder, 'service.json'), {})
        return [JSON.stringify(config), config.cluster.secret?.reveal(), ignored]
      }),
    alsoRead: {
      'with methods in small letters': text => text.replaceAll('"GET"', '" get "'),
      'with its keys in another order': text => JSON.stringify(Object.fromEntries(Object.entries(JSON.parse(text)).reverse()))
    },
    alsoRefused: {
      'with a comma too many': [text => text.replace(/\}\s*$/, ',}'), /not JSON at line \d+, column \d+/],
      'with a remark': [text => `// mine\n${text}`, /not JSON at line 1, column 1/],
      "with a key of one's own": [text => text.replace('"peername"', '"remarks": "", "peername"'), /unknown key cluster\.remarks/],
      'with a number as text': [
        text => text.replace('"replication_factor_min": -1', '"replication_factor_min": "-1"'),
        /replication_factor_min is "-1"/
      ],
      'cut off': [text => text.slice(0, 500), /not JSON at line/]
    }
  },
  'identity.json': {
    text: identity,
    read: saved => inFolder('identity.json', saved, async folder => (await identityOf(folder, {})).id),
    alsoRefused: { 'cut off': [text => text.slice(0, -40), /is not an identity: expected/] }
  },
  'an invitation': {
    text: `${formatInvitation({ clusterId: 'a', secret: new Secret(new Uint8Array(32)), addresses: [parseMultiaddr('/dns4/a/tcp/1')], token: null })}\n`,
    read: saved =>
      inFolder('invitation', saved, async folder => {
        const found = await readInvitation(join(folder, 'invitation'), {})
        return [found?.clusterId, found?.secret?.reveal(), found?.addresses]
      }),
    alsoRead: {
      'in quotes': text => `"${text.trim()}"\n`,
      'as "peers add --json" prints it': text => JSON.stringify({ invitation: text.trim(), id: 'a' }),
      'quoted and wrapped in a mail': text => `Ann wrote:\r\n${text.trim().replace(/.{1,19}/g, '> > $&\r\n')}> > Regards\r\nThanks!`,
      'twice in a thread': text => `${text}> ${text}`
    },
    alsoRefused: {
      'cut off': [text => text.slice(0, -40), /the invitation is damaged/],
      'with another one': [text => `${text}${text.replace(/:.{12}/, ':')}`, /several invitations/]
    }
  },
  'an export': {
    text: await readFile(join(own, 'go-export.ndjson'), 'utf8').then(text => text.replace('sharded', 'Zürich')),
    read: pinsOf,
    alsoRead: {
      ...packed,
      "with a field of one's own": text => text.replace('{', '{"remarks":"",'),
      'laid out by an editor': text =>
        JSON.stringify(
          text
            .trim()
            .split('\n')
            .map(line => JSON.parse(line)),
          null,
          4
        )
    },
    alsoRefused: {
      'with a word in capitals': [text => text.replace('"direct"', '"DIRECT"'), /line 2: the field "mode" is neither/],
      'with one factor taken out': [
        text => text.replace('"replication_factor_min":2', '"replication_factor_min":null'),
        /line 1: the field "replication_factor_min" is missing/
      ],
      'cut off': [text => text.trimEnd().slice(0, -9), /line 3: .* cut off/]
    }
  },
  'a table': {
    text: `cid,name\n${a},Zürich\n${b},"1,234 ""files"""\n`,
    read: pinsOf,
    alsoRead: {
      ...packed,
      'with semicolons': text => text.replace('cid,name', 'cid;name').replace(`${a},`, `${a};`).replace(`${b},`, `${b};`),
      'with tabs': text => text.replace('cid,name', 'cid\tname').replace(`${a},`, `${a}\t`).replace(`${b},`, `${b}\t`),
      'with its columns the other way around': () => `name,cid\nZürich,${a}\n"1,234 ""files""",${b}\n`,
      'with another head': text => text.replace('cid,name', ' CID , "Name" '),
      'with empty rows and columns': text => `${text.replaceAll('\n', ',,\n')},,,\n`,
      'with a column of remarks': text => text.replace('name', 'name,remarks').replace('Zürich', 'Zürich,mine').replace(/\n$/, ',\n'),
      'under a title': text => `My pins\n\n${text}`,
      'with line ends of old Macs': text => text.replaceAll('\n', '\r')
    },
    alsoRefused: {
      'with a total': [text => `${text}Total,2\n`, /line 4: "Total" is not a CID/],
      'with a date of expiry': [text => text.replace('name', 'name,expires'), /line 1: the column "expires" cannot be read/],
      'as a workbook': [() => Buffer.from('PK\u0003\u0004…'), /as CSV/],
      'with its head alone': [() => 'cid,name\n', /no pins in it/]
    }
  },
  'a list of ipfs pin ls': {
    text: `${a} recursive Zürich\n${b} direct\n`,
    read: pinsOf,
    alsoRead: { ...packed, 'with no-break spaces': text => text.replaceAll(' ', '\u00a0') },
    alsoRefused: { 'with a type that is none': [text => text.replace('recursive', 'rekursiv'), /line 1: expected an export/] }
  }
}

for (const [name, { text, read, alsoRead = {}, alsoRefused = {} }] of Object.entries(samples)) {
  const expected = await read(text)
  suite(name, () => {
    for (const [how, save] of Object.entries({ ...saved, ...alsoRead })) {
      test(`${how} is read alike`, async () => assert.deepEqual(await read(save(text)), expected))
    }
    for (const [how, [save, cause]] of Object.entries({ ...refusedEverywhere, ...alsoRefused })) {
      // Some have no letter that ANSI writes otherwise.
      if (how === 'as ANSI' && /^[\n -~]*$/.test(text)) continue
      test(`${how} is refused, and the cause named`, async () => {
        await assert.rejects(read(save(text)), error => cause.test((error as Error).message) || assert.fail(String(error)))
      })
    }
  })
}

/**
 * The parsers of untrusted input on the ports 9094 and 9095 take linear time, whatever the input is. Inputs are one short piece, drawn by a seed, again and
 * again: this is what finds a regular expression with catastrophic backtracking.
 */
import assert from 'node:assert/strict'
import type { IncomingMessage } from 'node:http'
import { test } from 'node:test'
import { Authentication } from '../../proxy/http/auth.ts'
import { defaultCors, foreignRefusal } from '../../proxy/http/cors.ts'
import { FormParts } from '../../proxy/http/form-parts.ts'
import { HostNames } from '../../proxy/http/host-names.ts'
import { forKubo } from '../../proxy/kubo/access/origins.ts'
import { ProxySecrets } from '../../proxy/kubo/access/proxy-secrets.ts'
import { argumentsOfBody, formOf } from '../../proxy/kubo/commands/arguments.ts'
import { readCall } from '../../proxy/kubo/commands/read-call.ts'
import { changedQuery, withoutAuthority } from '../../proxy/kubo/http/target.ts'
import { statusOptions } from '../../proxy/options/filters.ts'
import { readOptions } from '../../proxy/options/read-options.ts'
import { pinTypeFilter } from '../../src/api/json/options.ts'
import { pinsOfExport } from '../../src/pin-files/pin-files.ts'
import { parseDuration, parseMultiaddr, tryCid, tryPeerId } from '../../src/text/codec.ts'
import { parseTarget } from '../../src/text/ipfs-path.ts'
import { parseTime } from '../../src/text/time.ts'
import { excessOf } from '../support/growth.ts'
import { readPinOptions } from '../support/read-pin-options.ts'
import { collect } from '../support/stream.ts'

const seed = 18
const small = 1 << 10
const factor = 16
/** Between 1, by the length, and 16, by its square. */
const excessMax = 6
const piecesTried = 14

const access = new ProxySecrets([{ secret: 'bearer:a', paths: ['/'] }])
const names = new HostNames([])
const auth = new Authentication({ ann: 'a' })

type Reader = (text: string) => unknown
const kuboReaders: Readonly<Record<string, Reader>> = {
  'a target': withoutAuthority,
  'a path': text => readCall(`/api/v0/pin/add/${text}`),
  'a query': text => readCall(`/api/v0/pin/add?${text}`),
  'a time limit': text => readCall(`/api/v0/pin/ls?timeout=${text}`),
  'a query that is changed': text => changedQuery(text, ['silent'], []),
  'an origin': text => forKubo(`http://localhost${text}`, { proxy: 1, kubo: 2 }),
  'the type of a body': text => formOf(['Content-Type', `multipart/form-data;${text}`]),
  'arguments in a body': text => argumentsOfBody(requestOf(`--B\r\n\r\n${text}\r\n--B--`), 'B'),
  'arguments behind a long boundary': text => {
    const boundary = `B${text.slice(0, text.length / 4)}`
    // Nearly the boundary, again and again, makes a search for it careless.
    const nearly = `\r\n--${boundary.slice(0, -1)}?`.repeat(12)
    return argumentsOfBody(requestOf(`--${boundary}\r\n\r\n\r\n${nearly}${text}`), boundary)
  },
  'a form whose content repeats its long boundary': ({ length }) => {
    const [boundary, lineEnds] = ['b'.repeat(length / 8), '\n'.repeat(length)]
    new FormParts(boundary, { onPart() {} }).read(
      Buffer.from(`${`\n--${boundary.slice(0, 40)}`.repeat(60)}${lineEnds}${'b'.repeat(length)}`)
    )
  },
  'a secret': text => access.allows('/', ['Authorization', text]),
  'a host name': text => names.refusal({ host: text, referer: '' })
}
const restReaders: Readonly<Record<string, Reader>> = {
  'a password': text => auth.refusal(`Basic ${text}`),
  'a token': text => auth.refusal(`Bearer eyJhbGciOiJIUzI1NiJ9.${text}.a`),
  'an origin': text =>
    foreignRefusal({ method: 'POST', headers: { origin: text } } as unknown as IncomingMessage, defaultCors, {
      section: null,
      hasToken: false
    }),
  'a CID': tryCid,
  'a CID in base 58': text => tryCid(`z${text}`),
  'a CID of version 0': text => tryCid(`Qm${text}`),
  'a peer id': text => tryPeerId(`1${text}`),
  'a path to pin': text => parseTarget(`/ipfs/${text}`),
  'an address': text => parseMultiaddr(`/${text}`),
  'a duration': parseDuration,
  'a time': parseTime,
  'options of a pin': text => readPinOptions({ name: text, 'user-allocations': text, 'meta-a': text, mode: text }),
  'origins of a pin': text => readPinOptions({ origins: text }),
  'a filter': pinTypeFilter,
  'a list of CIDs': text => readOptions(statusOptions(), { cids: text }),
  'a line of an import': text => collect(pinsOfExport(bytesOf(`{"cid":${JSON.stringify(text)}}`)).pins)
}

for (const [port, readers] of [
  ['9095', kuboReaders],
  ['9094', restReaders]
] as const) {
  for (const [what, read] of Object.entries(readers)) {
    test(`${port}: ${what} takes linear time (seed ${seed})`, async () => {
      for (const piece of pieces(piecesTried)) {
        const work = async (length: number) => {
          try {
            await read(piece.repeat(Math.ceil(length / piece.length)))
          } catch {
            // A refusal is an answer: what counts is how long it takes.
          }
        }
        const excess = await excessOf(work, { small, factor, enough: excessMax })
        assert.ok(
          excess < excessMax,
          `${JSON.stringify(piece)}, again and again: ${excess.toFixed(1)} times the time of as many short ones`
        )
      }
    })
  }
}

/** Digits, blanks, signs that mean something somewhere, and some of each together. */
function* pieces(count: number): Generator<string, void, undefined> {
  const signs = [' ', '\t', ';', '=', '%41', '%', '&', 'a', '1', '"', '-', ',', ':', '/', '.', '2s', '\r\n ', 'é', '[', '@']
  yield* ['1', ' ', 'a']
  let state = seed
  const next = () => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fff_ffff
    return signs[(state >> 8) % signs.length] ?? ''
  }
  for (let made = 3; made < count; made++) yield made % 2 === 0 ? next() : next() + next() + next()
}

function requestOf(body: string) {
  return {
    async *body() {
      yield Buffer.from(body, 'latin1')
    }
  }
}

async function* bytesOf(text: string): AsyncGenerator<Uint8Array, void, undefined> {
  yield Buffer.from(text)
}

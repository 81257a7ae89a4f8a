/**
 * Every variable, in every way in which people have it in hand: `docker run --env-file` keeps quotes, editors of Windows add a byte-order mark
 * and their line ends, `echo` and files a line end, and compose passes on what is not set as an empty text. The variables are those of the
 * table of keys, so a new key is tried without a change here.
 */
import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { configKeys } from '../../../cli/config/config.ts'
import { pathIn, textIn } from '../../../cli/config/environment.ts'
import { isUnsetAt } from '../../../cli/config/foreign.ts'
import { parseConfig } from '../../../cli/config/parse.ts'

const ways: Readonly<Record<string, (text: string) => string>> = {
  'in double quotes': text => (text.includes('"') ? `'${text}'` : `"${text}"`),
  'in single quotes': text => `'${text}'`,
  'with blanks around quotes': text => ` '${text}' `,
  'with the line end of Windows': text => `${text}\r\n`,
  'with a line end': text => `${text}\n`,
  'as a block of YAML': text => `\n${text}\n`,
  'with a byte-order mark': text => `\ufeff${text}`,
  'with a byte-order mark, in quotes and with a line end': text => `\ufeff'${text}'\r\n`
}
const empty = ['', ' ', '\r\n', '""', "''", '\ufeff', ' "" \n']

type ConfigKey = (typeof configKeys)[number]

/** A text that the variable takes and that changes the configuration. */
function otherTextOf({ row }: ConfigKey): string {
  const { path, kind } = row
  const initial = kind.toJson(row.default)
  const texts = [
    ...(typeof initial === 'boolean' ? [String(!initial)] : []),
    ...(typeof initial === 'number' ? [String(initial + 1), '0.5'] : []),
    '77s',
    '77',
    'ab'.repeat(32),
    '/ip4/10.0.0.1/tcp/1',
    '12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN',
    'ann:hunter2',
    '{"ann": {"AuthSecret": "bearer:a", "AllowedPaths": ["/"]}}',
    ...(/^one of (.*)$/.exec(kind.expected)?.[1]?.split(', ') ?? []),
    'https://a/',
    '192.0.2.0/24',
    'anything',
    'true'
  ]
  const text = texts.find(text => {
    const value = kind.fromText(text)
    return value !== undefined && JSON.stringify(kind.toJson(value)) !== JSON.stringify(initial)
  })
  assert.ok(text !== undefined, `${path} takes none of the texts here: add one`)
  return text
}

// Rules for several keys together are tried elsewhere: what they ask for stands beside.
const beside: Readonly<Record<string, string>> = {
  CLUSTER_REPLICATIONFACTORMIN: 'CLUSTER_REPLICATIONFACTORMAX',
  CLUSTER_REPLICATIONFACTORMAX: 'CLUSTER_REPLICATIONFACTORMIN',
  CLUSTER_RESTAPI_SSLCERTFILE: 'CLUSTER_RESTAPI_SSLKEYFILE',
  CLUSTER_RESTAPI_SSLKEYFILE: 'CLUSTER_RESTAPI_SSLCERTFILE',
  CLUSTER_PINSVCAPI_SSLCERTFILE: 'CLUSTER_PINSVCAPI_SSLKEYFILE',
  CLUSTER_PINSVCAPI_SSLKEYFILE: 'CLUSTER_PINSVCAPI_SSLCERTFILE',
  CLUSTER_GATEWAY_SSLCERTFILE: 'CLUSTER_GATEWAY_SSLKEYFILE',
  CLUSTER_GATEWAY_SSLKEYFILE: 'CLUSTER_GATEWAY_SSLCERTFILE'
}
const opened = JSON.stringify({ api: { restapi: {}, ipfsproxy: {}, pinsvcapi: {}, gateway: {} } })

/** The value of the key with this text in its variable, as the file would have it. */
function valueWith({ names, row }: ConfigKey, text: string | undefined): unknown {
  const other = beside[row.variable]
  const variables = { [row.variable]: text, ...(other !== undefined && { [other]: text }) }
  const { config } = parseConfig(opened, { file: 'service.json', variables })
  return row.kind.toJson(names.reduce<unknown>((inner, name) => (inner as Readonly<Record<string, unknown>>)[name], config))
}

for (const place of configKeys) {
  test(`${place.row.variable} is read alike in every way of writing it, and an empty one is nothing`, () => {
    const text = otherTextOf(place).replace(/^0$/, '1')
    const [unset, expected] = [valueWith(place, undefined), valueWith(place, text)]
    assert.notDeepEqual(expected, unset)
    for (const [way, write] of Object.entries(ways)) assert.deepEqual(valueWith(place, write(text)), expected, way)
    for (const nothing of empty) {
      const { emptied } = place.row.kind
      // To count an empty one as unset could open the API to everybody.
      if (place.row.path.endsWith('basic_auth_credentials')) assert.throws(() => valueWith(place, nothing), /CREDENTIALS/)
      else if (emptied === undefined || isUnsetAt(place.row.path, ''))
        assert.deepEqual(valueWith(place, nothing), unset, JSON.stringify(nothing))
      else assert.deepEqual(valueWith(place, nothing), emptied(), JSON.stringify(nothing))
    }
  })
}

suite('lists are split where no item goes on', () => {
  const load = (variables: Readonly<Record<string, string>>) => parseConfig(opened, { file: 'service.json', variables })
  const between = [',', ', ', ' ', '\n', '\r\n', ';', ';\n', ' ,\n  ']

  test('every list, at commas, blanks, semicolons and line ends', () => {
    const lists = configKeys.filter(({ row }) => Array.isArray(row.default))
    assert.ok(lists.length > 10)
    for (const place of lists) {
      const isUrl = place.row.variable === 'CLUSTER_ETCD_ENDPOINTS'
      const text = isUrl ? 'http://a:1' : otherTextOf(place).replace(/^(ab)+$|^77s$/, 'tag:a')
      const others = [text, text.startsWith('tag:') ? 'tag:b' : text.replace(/tcp\/1$/, 'tcp/2')]
      const expected = valueWith(place, JSON.stringify(others))
      for (const separator of between) {
        assert.deepEqual(valueWith(place, others.join(separator)), expected, `${place.row.variable} ${JSON.stringify(separator)}`)
        assert.deepEqual(valueWith(place, `${others.map(one => `"${one}"`).join(separator)}${separator}`), expected, place.row.variable)
      }
    }
  })

  test('the path of a socket and the name of a tag may have blanks', () => {
    const { config } = load({
      CLUSTER_RESTAPI_HTTPLISTENMULTIADDRESS: '/unix/run/my cluster/a.sock /ip4/127.0.0.1/tcp/1',
      CLUSTER_BALANCED_ALLOCATEBY: 'tag:my region tag:zone, freespace',
      CLUSTER_TAGS_TAGS: 'region:North America; zone:"a", rack:12:b\nrow:3'
    })
    assert.deepEqual(config.api.restapi?.httpListenMultiaddress, ['/unix/run/my cluster/a.sock', '/ip4/127.0.0.1/tcp/1'])
    assert.deepEqual(config.allocator.balanced.allocateBy, ['tag:my region', 'tag:zone', 'freespace'])
    assert.deepEqual(config.informer.tags.tags, { region: 'North America', zone: 'a', rack: '12:b', row: '3' })
  })

  test('a header ends where the next name begins', () => {
    const headersOf = (text: string) => load({ CLUSTER_RESTAPI_HEADERS: text }).config.api.restapi?.headers
    assert.deepEqual(headersOf('X-Frame-Options:DENY, X-Robots-Tag: none'), { 'X-Frame-Options': ['DENY'], 'X-Robots-Tag': ['none'] })
    assert.deepEqual(headersOf('Cache-Control:no-store, max-age=0,Link:<https://a>; rel=x\nLink:b'), {
      'Cache-Control': ['no-store, max-age=0'],
      Link: ['<https://a>; rel=x', 'b']
    })
    const policy = "default-src https://a, https://b; img-src 'self' data:"
    assert.deepEqual(headersOf(`Content-Security-Policy:${policy}`), { 'Content-Security-Policy': [policy] })
  })
})

suite('a password is never changed', () => {
  const usersOf = (text: string) => {
    const { config, doubts } = parseConfig(opened, { file: 'service.json', variables: { CLUSTER_RESTAPI_BASICAUTHCREDENTIALS: text } })
    for (const doubt of doubts) assert.doesNotMatch(doubt, /one|two|\$2y/)
    return [config.api.restapi?.basicAuthCredentials?.reveal(), doubts.length] as const
  }

  test('whatever separates the users', () => {
    for (const text of [
      'ann:one,bob:two',
      'ann:one, bob:two',
      '"ann:one,bob:two"',
      'ann:one\nbob:two\n',
      'ann:one\r\n\r\n bob:two\r\n',
      '"ann:one"\n"bob:two"'
    ])
      assert.deepEqual(usersOf(text), [{ ann: 'one', bob: 'two' }, 0], JSON.stringify(text))
  })

  test('its quotes, commas, colons and blanks stay; if they may be a mistake, the log says so', () => {
    assert.deepEqual(usersOf("ann:o'n:e"), [{ ann: "o'n:e" }, 0])
    assert.deepEqual(usersOf('ann:one two'), [{ ann: 'one two' }, 0])
    assert.deepEqual(usersOf('ann:one,two\nbob:three'), [{ ann: 'one,two', bob: 'three' }, 0])
    assert.deepEqual(usersOf('ann:"one"'), [{ ann: '"one"' }, 1])
    assert.deepEqual(usersOf('ann:one '), [{ ann: 'one ' }, 1])
    assert.deepEqual(usersOf('ann:one;bob:two'), [{ ann: 'one;bob:two' }, 1])
    assert.deepEqual(usersOf('ann:$2y$05$abc'), [{ ann: '$2y$05$abc' }, 1])
  })

  test('and where a text has two meanings, the peer does not start', () => {
    for (const text of ['ann:one,two', 'ann:one,bob:two\neve:three', 'ann:one,\nbob:two', '"ann:on"e,bob:two"', 'ann'])
      assert.throws(
        () => usersOf(text),
        /^ClusterError: the variable CLUSTER_RESTAPI_BASICAUTHCREDENTIALS is something else, expected .* as JSON/
      )
  })

  test('also in the variables of the commands', () => {
    for (const [given, text] of [
      ['"ann:one"\n', 'ann:one'],
      ["'ann:o\"ne'", 'ann:o"ne'],
      ['ann:one ', 'ann:one '],
      ['ann:"one"', 'ann:"one"'],
      ['"a" and "b"', '"a" and "b"']
    ] as const)
      assert.equal(textIn({ A: given }, 'A'), text)
  })
})

test('a path is the one that a shell would make of it, or none', () => {
  const home = process.env.HOME
  for (const text of ['~/data', '"~/data"', '$HOME/data', `${'$'}{HOME}/data\r\n`, `${home}/data `]) {
    assert.equal(pathIn({ FLOTILLA_PATH: text }, 'FLOTILLA_PATH'), `${home}/data`)
  }
  for (const text of ['~ann/data', '$DATA/flotilla', '%USERPROFILE%/flotilla'])
    assert.throws(() => pathIn({ FLOTILLA_PATH: text }, 'FLOTILLA_PATH'), /the variable FLOTILLA_PATH begins with [~$%]: only a shell/)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseEnvironmentFile } from '../../../cli/folder/environment-file.ts'

test('values are read as by systemd', () => {
  for (const [text, variables] of [
    ['  A = one two  \r\n\r\n; B=2\r\n# C=3\r\nD=', { A: 'one two', D: '' }],
    ['A=1\nA=2', { A: '2' }],
    ['A=one\\\ntwo\\ \nB=a\\nb', { A: 'onetwo ', B: 'anb' }],
    ['A="a\\n\\"b\\$ # c\\\nd"', { A: 'a\\n"b$ # cd' }],
    ["A='a\\\nB=b' 'c' d", { A: 'a\\\nB=bcd' }],
    ['A={"a": "b"}\nB=`c`\nC=https://example.org/#d', { A: '{"a": "b"}', B: '`c`', C: 'https://example.org/#d' }]
  ] as const)
    assert.deepEqual(parseEnvironmentFile(text), { variables, warnings: [] })
})

test('lines that a shell would read differently are named, without their secrets', () => {
  const { variables, warnings } = parseEnvironmentFile('\ufeffA=secret\nexport B=secret\n\nC=secret # ops\nsecret\n# secret \\\n')
  assert.deepEqual(variables, { C: 'secret # ops' })
  assert.deepEqual(
    warnings.map(({ line }) => line),
    [1, 2, 4, 5, 6]
  )
  assert.doesNotMatch(JSON.stringify(warnings), /secret/)
})

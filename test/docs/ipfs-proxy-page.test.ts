import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configKeys } from '../../cli/config/config.ts'
import { nameCommands, passed, table } from '../../proxy/kubo/commands/table.ts'
import { ipfsProxyPage } from './ipfs-proxy-page.ts'

test('every row is a sentence, and every key of the configuration that a page names is one', () => {
  for (const sentence of [...Object.values({ ...table, ...nameCommands }).map(({ does }) => does), ...Object.values(passed)]) {
    assert.match(sentence, /^[A-Z].*\.$/)
  }
  const keys = new Set(configKeys.map(({ row }) => row.path))
  for (const [, key = ''] of ipfsProxyPage().matchAll(/`((?:flotilla|api)\.[a-z_.]+)`/g)) assert.ok(keys.has(key), key)
})

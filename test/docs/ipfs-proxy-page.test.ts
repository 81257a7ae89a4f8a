import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { test } from 'node:test'
import { configKeys } from '../../cli/config/config.ts'
import { nameCommands, passed, table } from '../../proxy/kubo/commands/table.ts'
import { ipfsProxyPage } from './ipfs-proxy-page.ts'

const file = resolve(import.meta.dirname, '../../docs/reference/ipfs-proxy.md')

test('the page of the proxy is the one that its table prints (WRITE_PAGES=1 writes it)', () => {
  if (process.env.WRITE_PAGES === '1') writeFileSync(file, ipfsProxyPage())
  assert.equal(readFileSync(file, 'utf8'), ipfsProxyPage())
})

test('every row is a sentence, and every key of the configuration that a page names is one', () => {
  for (const sentence of [...Object.values({ ...table, ...nameCommands }).map(({ does }) => does), ...Object.values(passed)]) {
    assert.match(sentence, /^[A-Z].*\.$/)
  }
  const keys = new Set(configKeys.map(({ row }) => row.path))
  for (const [, key = ''] of ipfsProxyPage().matchAll(/`((?:flotilla|api)\.[a-z_.]+)`/g)) assert.ok(keys.has(key), key)
})

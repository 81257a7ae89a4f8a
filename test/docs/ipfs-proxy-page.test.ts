import assert from 'node:assert/strict'
import { test } from 'node:test'
import { configKeys } from '../../cli/config/config.ts'
import { ipfsProxyPage } from './ipfs-proxy-page.ts'

test('every key of the configuration that the page names exists', () => {
  const keys = new Set(configKeys.map(({ row }) => row.path))
  for (const [, key = ''] of ipfsProxyPage().matchAll(/`((?:flotilla|api)\.[a-z_.]+)`/g)) assert.ok(keys.has(key), key)
})

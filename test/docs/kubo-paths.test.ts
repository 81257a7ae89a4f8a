/** The `AllowedPaths` of docs/reference/access.md are derived from the calls in the source. */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'
import { documentedPaths } from '../support/kubo-paths.ts'

const root = resolve(import.meta.dirname, '../..')
/** The commands of Kubo 0.43 at the top level. */
const commands =
  'add|bitswap|block|bootstrap|cat|cid|commands|config|dag|dht|diag|files|filestore|get|id|key|log|ls|multibase|name|p2p|pin|ping|provide|pubsub|refs|repo|resolve|routing|shutdown|stats|swarm|version'
const command = `((?:${commands})(?:/[a-z-]+)*)`

/** Where calls are made, and how their commands are written there. */
const calls: readonly (readonly [files: string, pattern: RegExp])[] = [
  // A text with a subcommand or a query can be nothing else, unless it is compared with the commands that Kubo runs.
  ['cluster/kubo/*.ts', new RegExp(`(?<!=== )['\`](?=\\w+[/?])${command}[/?'\`]`, 'g')],
  ['cluster/kubo/*.ts', new RegExp(`(?:(?:json|stream|bytes)\\(|path[:= ]+)\\s*['\`]${command}['\`]`, 'g')],
  ['proxy/**/*.ts', /(?:kubo|upstream)\.(?:json|text|lines|post|upload)\(\s*['`]([\w/-]+)['`]/g],
  ['proxy/rest/add-options.ts', /command: '([\w/]+)'/g]
]

function calledPaths(): readonly string[] {
  const found = calls.flatMap(([files, pattern]) => {
    const code = globSync(files, { cwd: root }).map(file => readFileSync(join(root, file), 'utf8').replace(/^\s*(\/\*|\*|\/\/).*$/gm, ''))
    const paths = [...code.join('\n').matchAll(pattern)].map(([, path]) => `/api/v0/${path}`)
    assert.ok(paths.length > 0, `${pattern} finds no call in ${files}`)
    return paths
  })
  return [...new Set(found)]
}

test('the documented AllowedPaths allow every call to Kubo in the source', () => {
  const allowed = documentedPaths()
  assert.deepEqual(
    calledPaths().filter(path => !allowed.some(prefix => path.startsWith(prefix))),
    []
  )
})

test('each of the documented AllowedPaths is called', () => {
  const called = calledPaths()
  assert.deepEqual(
    documentedPaths().filter(prefix => !called.some(path => path.startsWith(prefix))),
    []
  )
})

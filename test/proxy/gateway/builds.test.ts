/** The file lists of real builds, served under a domain. A list marks as `hashed` the files that its generator has named after their content. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import type { RequestListener } from 'node:http'
import { join } from 'node:path'
import { test } from 'node:test'
import { type OwnName, resolutionOf } from '../../../src/api/gateway-hosts.ts'
import { testCid } from '../../support/cids.ts'
import { openPublicGateway } from '../../support/public-gateway.ts'

const folder = join(import.meta.dirname, 'builds')
const host = 'books.example'
const navigation = { host, accept: 'text/html', 'upgrade-insecure-requests': '1' }
/** This hash reads too much like words to be trusted, so its image is revalidated. */
const unrecognised = ['assets/hero-BJgaqIEU.png', 'assets/hero.BJgaqIEU.png']

for (const list of readdirSync(folder)) {
  const [, ...lines] = readFileSync(join(folder, list), 'utf8').trim().split('\n')
  const files = lines.map(line => line.replace(/ hashed$/, ''))
  const hashed = files.filter(file => lines.includes(`${file} hashed`) && !unrecognised.includes(file))

  test(`${list}: every page is found with and without a slash, and a missing one gets the site's own page`, async () => {
    await using gateway = await serve(files)
    const visit = async (path: string) => {
      const first = await gateway.ask(path, navigation)
      const { status, body } = first.headers.location ? await gateway.ask(first.headers.location, navigation) : first
      return `${status} ${body}`
    }
    for (const page of files.filter(file => file.endsWith('.html'))) {
      const bare = `/${page}`.replace(/(\/index)?\.html$/, '')
      for (const path of [bare || '/', `${bare}/`]) assert.equal(await visit(path), `200 ${page}`, path)
    }
    assert.equal(await visit('/no/such/page'), files.includes('404.html') ? '404 404.html' : '200 index.html')
  })

  test(`${list}: every file is served, and exactly those with a clear hash may be cached without revalidation`, async () => {
    await using gateway = await serve(files)
    const cacheable: string[] = []
    for (const file of files) {
      const { status, headers, body } = await gateway.ask(`/${file}`, { host })
      assert.equal(`${status} ${body}`, `200 ${file}`)
      if (!/no-cache|no-store/.test(headers['cache-control'] ?? '')) cacheable.push(file)
    }
    assert.deepEqual(cacheable, hashed)
  })
}

function serve(files: readonly string[]) {
  const version = { number: 1, root: testCid(1), path: [] }
  const name: OwnName = { current: version, versions: [version], lastNumber: 1, record: { bytes: Buffer.of(), ttlMs: 60_000 } }
  return openPublicGateway({
    section: { pinned_only: true },
    kubo: kuboWith(files),
    content: { ownName: text => (text === host ? name : undefined), resolveName: async () => resolutionOf(name) }
  })
}

/** The content of each file is its path. */
function kuboWith(files: readonly string[]): RequestListener {
  return ({ url = '' }, response) => {
    const path = decodeURIComponent(url.split('/').slice(3).join('/'))
    const file = files.find(file => file === path || file === `${path}index.html`)
    const type = file?.endsWith('.html') ? 'text/html' : 'application/octet-stream'
    if (file) response.writeHead(200, { 'Content-Type': type, 'Cache-Control': 'public, max-age=29030400, immutable' }).end(file)
    else if (files.some(file => file.startsWith(`${path}/`))) response.writeHead(301, { Location: `${url}/` }).end()
    else if (path.endsWith('/') && files.some(file => file.startsWith(path))) response.end('a listing')
    else response.writeHead(404).end('no link named')
  }
}

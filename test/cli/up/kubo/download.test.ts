/** Fetches a program from a site on this machine, which the test serves. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { existsSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { kuboArchive } from '../../../../cli/up/kubo/release.ts'
import { kuboVersion } from '../../../../cli/up/kubo-binary.ts'
import { broken, KuboPlace, kubo } from '../kubo-sandbox.ts'

// Covers: cli/up

test('the program of the archive is kept, and whatever lies before and behind it is not', async () => {
  await using place = await KuboPlace.make()
  const { found, error } = await download(
    place,
    await archiveOf(place, { 'kubo/LICENSE': 'x'.repeat(1_000), 'kubo/ipfs': kubo, 'kubo/README': 'y' })
  )
  assert.equal(error, '')
  assert.equal(found, place.cached)
  assert.equal(await readFile(found, 'utf8'), kubo)
  assert.deepEqual(await place.leftOver(), ['ipfs'])
})

test('an archive that does not match its checksum, is broken or has no program that runs is refused, and nothing is kept', async () => {
  await using place = await KuboPlace.make()
  const good = await archiveOf(place, { 'kubo/ipfs': kubo })
  const cases: readonly (readonly [Served, RegExp])[] = [
    [{ ...good, checksum: 'f'.repeat(128) }, /does not match the checksum of the official build$/],
    [withChecksum(good.archive.subarray(0, -20)), /unexpected end of file$/],
    [withChecksum(Buffer.from('<html>')), /incorrect header check$/],
    [await archiveOf(place, { 'kubo/other': kubo }), /: the archive has no kubo\/ipfs$/],
    [await archiveOf(place, { 'kubo/ipfs': broken }), /: what came out does not run$/]
  ]
  for (const [served, reason] of cases) {
    const { found, error } = await download(place, served)
    assert.equal(found, '')
    assert.match(error, reason)
  }
  assert.deepEqual(await place.leftOver().catch(() => []), [])
})

test('a site that does not have the version says so', async () => {
  await using place = await KuboPlace.make()
  assert.match((await download(place, null)).error, /\.tar\.gz: its \.sha512 file answers with status 404$/)
})

test('a site that fails, or has another file, is followed by the next one', async () => {
  await using place = await KuboPlace.make()
  const good = await archiveOf(place, { 'kubo/ipfs': kubo })
  await using missing = await serve(null)
  await using changed = await serve(await archiveOf(place, { 'kubo/ipfs': `${kubo}echo >"$HOME/has-run"\n` }))
  await using right = await serve(good)
  const get = (...sites: readonly Site[]) =>
    place.get({ by: 'downloadKubo', archive: { urls: sites.map(({ url }) => `${url}/kubo.tar.gz`), checksum: good.checksum } })
  assert.match((await get(missing, changed)).error, /^http\S+ it answers with status 404; http\S+ it does not match the checksum/)
  assert.equal(await readFile((await get(missing, changed, right)).found, 'utf8'), kubo)
  assert.equal(existsSync(join(place.path, 'has-run')), false)
  assert.deepEqual(new Set([...changed.asked, ...right.asked]), new Set(['/kubo.tar.gz']), 'the checksum of a site does not count')
})

test('a mirror is asked for the official file, and must have it', {
  skip: !kuboArchive({}, process).checksum && 'no checksum for this platform'
}, async () => {
  await using place = await KuboPlace.make()
  await using mirror = await serve(await archiveOf(place, { 'kubo/ipfs': kubo }))
  const { error } = await place.get({ by: 'downloadKubo', variables: { KUBO_DIST_URL: `${mirror.url}/` } })
  assert.match(error, /^[^;]*does not match the checksum of the official build$/)
  assert.match(mirror.asked.join(), new RegExp(`^/kubo/v${kuboVersion}/kubo_v${kuboVersion}_\\w+-\\w+\\.tar\\.gz$`))
})

test('the present version has two sites, and a checksum for Linux and macOS', () => {
  for (const platform of ['linux', 'darwin']) {
    for (const arch of ['x64', 'arm64']) {
      const { urls, checksum } = kuboArchive({}, { platform, arch })
      assert.equal(new Set(urls.map(url => new URL(url).host)).size, 2)
      assert.match(checksum ?? '', /^[0-9a-f]{128}$/, `${platform} ${arch}`)
    }
  }
})

interface Served {
  readonly archive: Buffer
  readonly checksum: string
}

function withChecksum(archive: Buffer): Served {
  return { archive, checksum: createHash('sha512').update(archive).digest('hex') }
}

/** Packed by the `tar` of this machine. */
async function archiveOf(place: KuboPlace, files: Readonly<Record<string, string>>): Promise<Served> {
  for (const [name, text] of Object.entries(files)) await place.script(join('archive', name), text)
  const words = ['-czf', '-', '-C', join(place.path, 'archive'), ...Object.keys(files)]
  const { stdout } = await promisify(execFile)('tar', words, { encoding: 'buffer' })
  return withChecksum(stdout)
}

/** As on a platform for which we have no checksum. */
async function download(place: KuboPlace, served: Served | null) {
  await using site = await serve(served)
  return await place.get({ by: 'downloadKubo', archive: { urls: [`${site.url}/kubo.tar.gz`], checksum: null } })
}

interface Site extends AsyncDisposable {
  readonly url: string
  readonly asked: readonly string[]
}

async function serve(served: Served | null): Promise<Site> {
  const asked: string[] = []
  const site = createServer(({ url = '' }, response) => {
    asked.push(url)
    if (served === null) response.writeHead(404).end()
    else response.end(url.endsWith('.sha512') ? `${served.checksum}  kubo.tar.gz\n` : served.archive)
  })
  await once(site.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(site.address() as AddressInfo).port}`,
    asked,
    [Symbol.asyncDispose]: () => site[Symbol.asyncDispose]()
  }
}

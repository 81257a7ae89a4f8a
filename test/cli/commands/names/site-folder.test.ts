/** Which files of a folder a deploy takes. */
import assert from 'node:assert/strict'
import { mkdir, mkdtempDisposable, readFile, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { readSite, type SiteOptions } from '../../../../cli/commands/names/site-folder.ts'
import { siteWarnings } from '../../../../src/client/site-files.ts'

/** Each file contains its path. The site is the folder `dist`. */
async function project(files: readonly string[], links: Readonly<Record<string, string>> = {}) {
  const folder = await mkdtempDisposable(join(tmpdir(), 'flotilla-site-'))
  const dist = join(folder.path, 'dist')
  await mkdir(join(dist, 'empty'), { recursive: true })
  for (const path of files) {
    await mkdir(dirname(join(dist, path)), { recursive: true })
    await writeFile(join(dist, path), path)
  }
  for (const [path, target] of Object.entries(links)) await symlink(target, join(dist, path))
  const read = async (options: Partial<SiteOptions> = {}) => readSite(dist, { hidden: false, followLinks: false, ...options })
  const contents = async (options?: Partial<SiteOptions>) =>
    Promise.all((await read(options)).files.map(async ({ name, source }) => `${name}: ${await readFile(source)}`))
  return { dist, read, contents, [Symbol.asyncDispose]: folder.remove }
}

test('.well-known is deployed, other hidden names only on request, and secrets and litter never', async () => {
  const never = ['.DS_Store', '.env', '.env.production', '.git/config', 'img/.ENV', 'img/Thumbs.db']
  await using site = await project([...never, '.nojekyll', '.well-known/security.txt', 'img/a.png', 'index.html'])
  const paths = async (hidden: boolean) => (await site.read({ hidden })).files.map(({ name }) => `${name}`)
  assert.deepEqual(await paths(false), ['.well-known/security.txt', 'img/a.png', 'index.html'])
  assert.deepEqual(await paths(true), ['.nojekyll', '.well-known/security.txt', 'img/a.png', 'index.html'])
  assert.deepEqual((await site.read({ hidden: true })).leftOut, never.with(3, '.git'))
})

test('a link within the site is replaced by what it leads to', async () => {
  await using site = await project(['v2/index.html'], { latest: 'v2', 'index.html': 'latest/index.html' })
  assert.deepEqual(await site.contents(), ['index.html: v2/index.html', 'latest/index.html: v2/index.html', 'v2/index.html: v2/index.html'])
})

test('a link out of the site, or to what is left out, is followed only on request', async () => {
  for (const target of ['../dist-secrets/key', '../key', '.env', '.git/config']) {
    await using site = await project(['index.html', target], { link: target })
    await assert.rejects(site.read(), { message: /^the link "link" leads to ".*", which is no part of the site: .*--follow-links$/ })
    assert.deepEqual(await site.contents({ followLinks: true }), ['index.html: index.html', `link: ${target}`])
  }
})

test('links that lead nowhere or in a circle are refused', async () => {
  const cases = [
    [{ a: 'missing' }, /"a" leads to nothing/],
    [{ a: 'b', b: 'a' }, /leads to nothing/],
    [{ 'one/up': '..' }, /"one\/up" leads to a folder that contains it/],
    [{ 'one/x': '../two', 'two/y': '../one' }, /"one\/x\/y" leads to a folder that contains it/]
  ] as const
  for (const [links, message] of cases) {
    await using site = await project(['one/1', 'two/2'], links)
    await assert.rejects(site.read({ followLinks: true }), { message })
  }
})

test('a folder without a file to deploy is refused', async () => {
  await using empty = await project([])
  await assert.rejects(empty.read(), { message: /has no files: build the site first/ })
  await using hidden = await project(['.gitkeep'])
  await assert.rejects(hidden.read(), { message: /has only files that are left out, such as \.gitkeep/ })
})

test('names keep their bytes, also if they are not UTF-8', {
  skip: process.platform !== 'linux' && 'other systems refuse them'
}, async () => {
  await using site = await project(['büro/é.html'])
  const latin1 = Buffer.from('caf\xe9', 'latin1')
  await writeFile(Buffer.concat([Buffer.from(`${site.dist}/`), latin1]), '')
  assert.deepEqual(
    (await site.read()).files.map(({ name }) => name),
    [Buffer.from('büro/é.html'), latin1]
  )
})

test('the owner is warned of a missing index.html, and of names that links would miss', () => {
  assert.deepEqual(siteWarnings(['index.html', 'caf\u00e9.html']), [])
  assert.match(siteWarnings(['package.json', 'dist/index.html']).join(), /no index\.html.*did you mean its folder dist\?$/)
  assert.match(siteWarnings(['Index.HTM']).join(), /rename Index\.HTM$/)
  assert.match(siteWarnings(['index.html', 'cafe\u0301.html']).join(), /NFD/)
  assert.match(siteWarnings(['index.html', 'node_modules/a/b.js', 'my_node_modules/c']).join(), /^node_modules .*1 of 3 files/)
  assert.match(siteWarnings(['index.html', Buffer.of(0x61, 0xe9).toString()]).join(), /is not UTF-8/)
})

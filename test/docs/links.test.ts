/** Links between the pages lead somewhere, down to the heading. */
import assert from 'node:assert/strict'
import { existsSync, globSync, readFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import { test } from 'node:test'

const root = resolve(import.meta.dirname, '../..')
const pages = globSync(['*.md', '{docs,src,proxy,cluster,cli,test,bench}/**/*.md'], { cwd: root }).map(page => join(root, page))

/** As Git hosts name them. */
function anchorsOf(page: string): ReadonlySet<string> {
  const text = readFileSync(page, 'utf8').replace(/^```[\s\S]*?^```/gm, '')
  const names = [...text.matchAll(/^#+ (.+)$/gm)].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\s_-]/gu, '')
      .replaceAll(' ', '-')
  )
  return new Set(names)
}

test('every link of a page to another one leads there', () => {
  assert.ok(pages.length > 20)
  const broken = pages.flatMap(page => {
    const text = readFileSync(page, 'utf8').replace(/^```[\s\S]*?^```/gm, '')
    return [...text.matchAll(/\]\((?!\w+:)([^)#\s]*)(?:#([^)\s]*))?\)/g)]
      .filter(([, path = '', anchor]) => {
        const target = path === '' ? page : join(dirname(page), path)
        return !existsSync(target) || (anchor !== undefined && !anchorsOf(target).has(anchor))
      })
      .map(([link]) => `${page.slice(root.length + 1)}: ${link}`)
  })
  assert.deepEqual(broken, [])
})

test('the contents of the manual lead to each of its pages', () => {
  const contents = readFileSync(join(root, 'docs/README.md'), 'utf8')
  const unlisted = globSync('**/*.md', { cwd: join(root, 'docs') }).filter(page => page !== 'README.md' && !contents.includes(`](${page})`))
  assert.deepEqual(unlisted, [])
})

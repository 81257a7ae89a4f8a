/**
 * Writes `program/LICENSES.txt`: the packages that are bundled in the program, the dashboard and the client, with their versions and
 * licences. npm does not install them, so `npm ls` and `npm audit` do not show them to a user.
 *
 * Usage, after the three bundlers: node cli/bundle-licences.js [FOLDER]; FOLDER is `dist` by default.
 */
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'

/** @typedef {{ name: string, version: string, license: string, author?: string | { name: string } }} Manifest */
/** @typedef {{ manifest: Manifest, bundles: Set<string>, licenceTexts: Set<string>, comments: Set<string> }} BundledPackage */

const root = dirname(import.meta.dirname)
const folder = resolve(process.argv[2] ?? join(root, 'dist'))
/** The paths in a metafile are relative to the working directory of its bundler. */
const bundles = [
  { name: 'program', metafile: 'program/metafile.json', workingDirectory: '.' },
  { name: 'dashboard', metafile: 'program/page/metafile.json', workingDirectory: 'proxy/dashboard/page' },
  { name: 'client', metafile: 'src/runtime/metafile.json', workingDirectory: '.' }
]
/** These licences require that their text comes with the code, but many packages have only a link to it, or no file at all. */
const standardTexts = {
  'Apache-2.0': read(join(root, 'LICENSE-APACHE')).replace(/(?<=END OF TERMS AND CONDITIONS).*/s, ''),
  MIT: read(join(root, 'LICENSE-MIT')).replace(/^.*?(?=Permission is)/s, ''),
  ISC: `Permission to use, copy, modify, and/or distribute this software for any purpose with or without fee is hereby
granted, provided that the above copyright notice and this permission notice appear in all copies.

THE SOFTWARE IS PROVIDED "AS IS" AND THE AUTHOR DISCLAIMS ALL WARRANTIES WITH REGARD TO THIS SOFTWARE INCLUDING ALL
IMPLIED WARRANTIES OF MERCHANTABILITY AND FITNESS. IN NO EVENT SHALL THE AUTHOR BE LIABLE FOR ANY SPECIAL, DIRECT,
INDIRECT, OR CONSEQUENTIAL DAMAGES OR ANY DAMAGES WHATSOEVER RESULTING FROM LOSS OF USE, DATA OR PROFITS, WHETHER IN AN
ACTION OF CONTRACT, NEGLIGENCE OR OTHER TORTIOUS ACTION, ARISING OUT OF OR IN CONNECTION WITH THE USE OR PERFORMANCE OF
THIS SOFTWARE.`
}
/** By convention, a notice that must stay with the code is a comment that begins with an exclamation mark. */
const legalComment = /^[ \t]*\/\*![\s\S]*?\*\//gm
/** These packages contain code of others without its notice. @type {Readonly<Record<string, string>>} */
const missingNotices = { undici: 'It contains llhttp, under the MIT licence: Copyright Fedor Indutny, 2018.' }

/** These packages have no licence file, but a notice in the first comment of this file. @type {Readonly<Record<string, string>>} */
const noticeFiles = { '@bufbuild/protobuf': 'dist/esm/wire/varint.js' }

const packages = [...bundledPackages()].sort(([one], [other]) => (one < other ? -1 : 1))
const sections = [
  [
    'flotilla contains these packages. Their notices follow, and then the full texts of the common licences.\n',
    ...packages.map(([title, { manifest, bundles }]) => `${title}: ${manifest.license}; in ${[...bundles].join(', ')}`)
  ].join('\n'),
  ...packages.map(([title, bundled]) => [title, ...notices(bundled)].join('\n\n')),
  ...Object.entries(standardTexts).map(([name, text]) => `The text of ${name}\n\n${text}`)
]
writeFileSync(join(folder, 'program/LICENSES.txt'), `${sections.join(`\n\n${'-'.repeat(80)}\n\n`)}\n`)

/** @returns {Map<string, BundledPackage>} by name and version, because npm may install one version in several folders */
function bundledPackages() {
  const found = new Map()
  for (const { name, metafile, workingDirectory } of bundles) {
    for (const path of bundledFiles(metafile)) {
      const [, top, below = ''] = /^(.*node_modules\/(?:@[^/]+\/)?[^/]+)\/(.*)/.exec(path) ?? []
      if (top === undefined) continue
      const home = resolve(root, workingDirectory, top)
      const manifest = JSON.parse(read(join(home, 'package.json')))
      const title = `${manifest.name} ${manifest.version}`
      const bundled = found.get(title) ?? { manifest, bundles: new Set(), licenceTexts: new Set(), comments: new Set() }
      found.set(title, bundled)
      bundled.bundles.add(name)
      for (const file of licenceFiles(home, dirname(below))) bundled.licenceTexts.add(read(file))
      if (below === noticeFiles[manifest.name]) bundled.licenceTexts.add(read(join(home, below)).split('\n/**')[0])
      for (const comment of read(join(home, below)).match(legalComment) ?? []) bundled.comments.add(comment.trim())
    }
  }
  return found
}

/** The bundler also reads files of which it keeps nothing. @param {string} metafile @returns {string[]} */
function bundledFiles(metafile) {
  /** @type {Pick<import('esbuild').Metafile, 'outputs'>} */
  const { outputs } = JSON.parse(read(join(folder, metafile)))
  return Object.values(outputs).flatMap(({ inputs }) => Object.keys(inputs).filter(path => inputs[path]?.bytesInOutput))
}

/** Code that a package took from others has its licence in a subfolder. @param {string} home @param {string} below @returns {string[]} */
function licenceFiles(home, below) {
  const names = readdirSync(join(home, below)).filter(name => /^(licen[cs]e|copying|notice)/i.test(name))
  return [...(below === '.' ? [] : licenceFiles(home, dirname(below))), ...names.map(name => join(home, below, name))]
}

/** @param {BundledPackage} bundled @returns {string[]} @throws {Error} if the text of its licence is nowhere */
function notices({ manifest: { name, license, author }, licenceTexts, comments }) {
  const texts = [...licenceTexts]
  if (texts.length === 0) {
    const choices = String(license).replace(/[()]/g, '').split(' OR ')
    if (!choices.some(choice => choice in standardTexts)) throw new Error(`${name} has no licence file: add the text of ${license}`)
    const holder = (typeof author === 'object' ? author.name : author) || `the authors of ${name}`
    texts.push(`Copyright ${holder}. Licensed under ${license}; the package has no licence file.`)
  }
  return [...texts, ...comments, ...(missingNotices[name] ? [missingNotices[name]] : [])]
}

/** @param {string} path @returns {string} */
function read(path) {
  return readFileSync(path, 'utf8').trim()
}

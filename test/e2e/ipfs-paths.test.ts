/** The parser of IPFS paths reads random spellings as a real Kubo does. */
import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { bases } from 'multiformats/basics'
import { cidBytes, parseCid } from '../../src/text/codec.ts'
import { type PathOptions, pathText, tryPath } from '../../src/text/ipfs-path.ts'
import type { Cid } from '../../src/types.ts'
import { Random } from '../sim/random.ts'
import { TestKubo } from '../support/kubo.ts'
import { inputCount, testSeed } from '../support/long-run.ts'

// Covers: src/text

/** A command for each meaning of a text without a namespace, and how it says that its argument is no IPFS path. */
const commands: readonly (Required<PathOptions> & { readonly name: string; readonly noPath: RegExp })[] = [
  { name: 'dag/resolve', bare: 'ipfs', noPath: /^\{"Message":"invalid path/ },
  { name: 'files/stat', bare: 'none', noPath: /^\{"Message":"(paths must|file does not exist)|"Type":"directory","Mode":"\d*750"/ },
  { name: 'name/resolve', bare: 'ipns', noPath: /^\{"Message":"invalid path/ }
]
/** Kubo lacks the other bases. */
const kuboBases = Object.values(bases).filter(({ name }) => !['identity', 'base8', 'base10', 'base32z'].includes(name))

let kubo: TestKubo
let roots: readonly Cid[]

before(async () => {
  kubo = await TestKubo.start({ flags: ['--offline'] })
  roots = [await addFolder(0), await addFolder(1)]
  assert.equal((await kubo.call(`name/publish?arg=${roots[0]}&allow-offline=true`)).status, 200)
  // The mode shows that an answer is about a folder in MFS.
  assert.equal((await kubo.call('files/mkdir?arg=/ipfs/a&parents=true')).status, 200)
  for (const path of ['/ipfs/a', '/ipfs']) assert.equal((await kubo.call(`files/chmod?arg=0750&arg=${path}`)).status, 200)
})
after(() => kubo[Symbol.asyncDispose]())

async function addFolder(version: number): Promise<Cid> {
  const form = new FormData()
  for (const name of ['a', 'b%3Fc']) form.append('file', new Blob([`${name} in version ${version}`]), name)
  const { text } = await kubo.call(`add?wrap-with-directory=true&progress=false&cid-version=${version}`, form)
  return parseCid(JSON.parse(text.trim().split('\n').at(-1) ?? '').Hash)
}

function spelledRoot(random: Random): string {
  const cid = random.any(roots) as Cid
  const text = random.chance(0.4) ? cid : (random.any(kuboBases)?.encode(cidBytes(cid)) as string)
  const at = random.between(1, text.length - 1)
  if (random.chance(0.6)) return text
  return random.pick([
    text.charAt(0) + text.slice(1).toUpperCase(),
    `${text.slice(0, at)}${/^\p{ASCII}+$/u.test(text) ? '\r\n' : ''}${text.slice(at)}`,
    text.replace(/^00+/, '0'),
    text.replace(/[^=](=*)$/u, 'b$1'),
    text.endsWith('=') ? text : `${text}a`,
    text.slice(0, 9)
  ])
}

function spelledPath(random: Random): string {
  const start = random.pick(['', '', '/', '/ipfs/', '/ipfs/', '//ipfs//', '/ipld/', '/ipns/', '/IPFS/', 'ipfs/', '../ipns/', '/a/../ipfs/'])
  const scheme = random.pick([
    'ipfs://',
    'ipfs:',
    'IpFs://',
    'ipfs:/',
    'ipfs:///',
    'ipfs://ipfs/',
    'ipld://',
    'ipns://',
    'IPNS:',
    ' ipfs://'
  ])
  const root = (): string => (random.chance(0.2) ? kubo.id : spelledRoot(random))
  const step = (): string => random.pick(['a', 'a', 'b?c', '', '.', '..', '%2e%2e', `../${root()}`, `../../ipfs/${root()}`, '../../ipns'])
  return [(random.chance(0.6) ? start : scheme) + root(), ...Array.from({ length: random.below(4) }, step)].join('/')
}

for (const { name, bare, noPath } of commands)
  test(`${name} takes the same texts for paths as the parser, and finds the same content as by their canonical form`, async () => {
    const random = new Random(testSeed())
    const ask = async (path: string): Promise<string> => (await kubo.call(`${name}?arg=${encodeURIComponent(path)}`)).text
    const mfsRoot = await ask('/')
    const counts = { found: 0, refused: 0 }
    for (let left = inputCount({ gate: 600, long: 20_000 }); left > 0; left--) {
      const text = spelledPath(random)
      const [path, answer] = [tryPath(text, { bare }), await ask(text)]
      const message = `${JSON.stringify(text)}: ${answer}`
      if (path === undefined) {
        assert.ok(noPath.test(answer) || answer === mfsRoot, message)
        counts.refused++
        continue
      }
      const canonical = await ask(pathText(path))
      // Errors quote the text, so only their presence is compared.
      if (canonical.startsWith('{"Message"')) assert.ok(answer.startsWith('{"Message"'), message)
      else {
        assert.equal(answer, canonical, message)
        counts.found++
      }
      if (path.namespace !== 'ipns') assert.doesNotMatch(answer, noPath, message)
    }
    assert.ok(counts.found >= 10 && counts.refused >= 10, JSON.stringify(counts))
  })

/**
 * The commands of docs/sites.md, in their order, with a real Kubo, peer and Caddy. Two things stand in for the internet: the Kubo is that of
 * the tests, which joins no network, and curl is told where the domain is, and trusts Caddy's own authority.
 */
import assert from 'node:assert/strict'
import { mkdtemp, readFile, rm, symlink, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { Caddy, findCaddy } from '../support/caddy.ts'
import { TestHost } from '../support/host.ts'
import { kuboProgram, TestKubo } from '../support/kubo.ts'
import { freeBase } from '../support/ports.ts'

// Covers: docs/sites.md, cli/commands/names

const caddyProgram = findCaddy() ?? ''
const emptyFolder = 'QmUNLLsPACCz1vLxQVkXqqLX5R1X345qqfHbsf67hvA3Nn'

test('from an empty machine to a site with HTTPS', {
  skip: caddyProgram === '' && 'Caddy is not installed',
  timeout: 300_000
}, async () => {
  const page = await readFile(join(import.meta.dirname, '../../docs/sites.md'), 'utf8')
  await using owned = new AsyncDisposableStack()
  const workFolder = await mkdtemp(join(tmpdir(), 'flotilla-sites-'))
  owned.defer(() => rm(workFolder, { recursive: true, force: true, maxRetries: 5 }))
  const port = await freeBase(1)
  const [gatewayPort, httpsPort, httpPort, askPort] = [port + 4, port + 6, port + 7, port + 8]
  process.env.IPFS_NS_MAP = `library.example:/ipfs/${emptyFolder}`
  const kubo = owned.use(await TestKubo.start())
  const host = owned.use(await TestHost.open('a', { workFolder, port }))
  await symlink(await kuboProgram(), join(workFolder, 'bin/ipfs'))
  const variables = {
    CLUSTER_MDNSINTERVAL: '0s',
    CLUSTER_IPFSHTTP_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${kubo.rpc}`,
    CLUSTER_GATEWAY_NODEMULTIADDRESS: `/ip4/127.0.0.1/tcp/${kubo.gateway}`,
    CLUSTER_GATEWAY_HTTPLISTENMULTIADDRESS: `/ip4/127.0.0.1/tcp/${gatewayPort}`
  }
  const run = async (script: string) => {
    const { code, out, err } = await host.run(script, { variables: { ...variables, IPFS_PATH: kubo.folder, CURL_HOME: workFolder } })
    assert.equal(code, 0, `${script}\n${out}${err}`)
    return out
  }
  await run('ipfs key gen my-blog')

  const steps = [...page.matchAll(/^## (3\. HTTPS)$|^```(sh|output)(.*)\n([^`]*)/gm)]
  assert.ok(steps.length > 12)
  let said = ''
  for (const [, isCaddy, language, words = '', text = ''] of steps) {
    if (isCaddy) {
      const edit = (file: string) => file.replaceAll(/^\S*example\.net.*\{\n[^}]*\}/gm, '')
      const caddy = owned.use(
        await Caddy.start(caddyProgram, { ports: [httpsPort, httpPort, askPort], gatewayPort, name: 'books.example', edit })
      )
      const options = [`connect-to = "::127.0.0.1:${httpsPort}"`, `cacert = "${caddy.authorityFile}"`, 'noproxy = "*"', 'fail']
      await writeFile(join(workFolder, '.curlrc'), `${options.join('\n')}\n`)
    } else if (language === 'output') {
      assert.equal(said.replace(/\b(bafybei|k51)\w+/g, '$1…').replaceAll(`:${gatewayPort}`, ':9098'), text)
    } else if (words === ' daemon') {
      assert.equal(text, 'flotilla daemon\n')
      await host.start(variables)
    } else if (words !== ' kubo') {
      said = await run(text)
      const [, expected = ''] = /says="(.*)"/.exec(words) ?? []
      assert.ok(said.includes(expected), `${text}${said}`)
    }
  }

  await host.kill()
  await host.start({ ...variables, CLUSTER_GATEWAY_PUBLICURL: 'https://example.net' })
  assert.match(await run('flotilla name show books'), /open +https:\/\/example\.net\/ipns\/k51.*books\.example\. +CNAME +example\.net\./s)
})

/** A deployed site in a real browser, behind a load balancer, while its versions change and the leader dies. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import { after, before, describe, test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { type Browser, chromium, type Page } from 'playwright-core'
import { findChromium } from '../support/chromium.ts'
import { inline } from '../support/cids.ts'
import { start } from '../support/command.ts'
import { LocalCluster } from '../support/local-cluster.ts'
import { isLongRun } from '../support/long-run.ts'
import { until } from '../support/until.ts'

// Covers: cluster/features/names, proxy/gateway

const program = findChromium()
const domain = 'books.example'
const [steps, killStep] = isLongRun ? [20, 9] : [6, 3]
/** The last step goes back to the deploy before the last one. */
const lastVersion = 100 + steps - 3

describe('a site under a name', { skip: program === undefined && 'no Chromium is installed' }, () => {
  let cluster: LocalCluster
  let balancer: Balancer
  let browser: Browser
  let id = ''

  before(async () => {
    cluster = await LocalCluster.start()
    const file = join(cluster.peer(2).dir, 'service.json')
    const config = JSON.parse(await readFile(file, 'utf8'))
    config.api.gateway.pinned_only = true
    await writeFile(file, JSON.stringify(config))
    await cluster.terminate(2)
    cluster.restart(2)
    await until('one peer serves only what is pinned', async () => {
      const answer = await ask(`${cluster.peer(2).gateway}/ipfs/${inline('not pinned')}`).catch(() => undefined)
      return answer?.status === 403
    })
    balancer = await Balancer.open(cluster.peers.map(({ gateway }) => gateway ?? ''))
    // Without a sandbox, because root may run the tests in a container. No other host can be resolved.
    const hosts = `--host-resolver-rules=MAP ${domain} 127.0.0.1, MAP *.localhost 127.0.0.1, MAP * ~NOTFOUND`
    browser = await chromium.launch({ executablePath: program ?? '', args: ['--no-sandbox', '--disable-dev-shm-usage', hosts] })
    await deploy(1, 0, '--domain', domain)
    await using client = cluster.client(0)
    id = (await client.name('books'))?.id ?? ''
    await allServe(1)
  })
  after(async () => {
    await browser?.close()
    balancer?.close()
    await cluster?.[Symbol.asyncDispose]()
  })

  test('every peer serves it by its key, its label and its domain', async () => {
    for (const { gateway } of cluster.peers) {
      for (const root of [id, 'books', domain]) {
        assert.equal(String((await ask(`${gateway}/ipns/${root}/data.json`)).body), '1')
        assert.equal((await ask(`${gateway}/old`, { host: `${root}.ipns.localhost` })).headers.location, '/shelf/1')
      }
      const [record, routed] = [await ask(`${gateway}/ipns/${id}?format=ipns-record`), await ask(`${gateway}/routing/v1/ipns/${id}`)]
      assert.ok(record.body.includes('/ipfs/bafy') && record.body.equals(routed.body))
      assert.equal((await ask(`${gateway}/certificates/v1?domain=${domain}`)).status, 200)
    }
  })

  test('a download that is resumed after its file has changed begins again', async () => {
    const { status, body } = await ask(`${balancer.url}/lib.js`, { host: domain, range: 'bytes=7-', 'if-range': '"an older one"' })
    assert.deepEqual([status, String(body)], [200, 'export default 1'])
  })

  test('without the cookie, a deploy between a page and its script mixes them', async () => {
    balancer.dropsCookies = true
    const page = await browser.newPage()
    const held = balancer.hold(domain)
    const seen = load(page, () => page.goto(`http://${domain}:${balancer.port}/`))
    const release = await held
    await deploy(2, 0)
    await allServe(2)
    release()
    assert.deepEqual([...new Set(await seen)].sort(), [1, 2])
    await page.close()
    balancer.dropsCookies = false
  })

  test('Back after a deploy shows a page of one version', async () => {
    const page = await browser.newPage()
    const home = `http://${domain}:${balancer.port}/`
    await load(page, () => page.goto(home))
    await deploy(3, 0)
    await allServe(3)
    await page.goto(`${home}data.json`)
    assert.deepEqual([...new Set(await load(page, () => page.goBack()))], [3])
    await page.close()
  })

  // Evidence for: A deploy is atomic
  test(`reloads throughout ${steps} deploys and rollbacks, while the leader is killed, have no error and no mixed page`, async () => {
    const leader = await cluster.leader()
    const others = [0, 1, 2].filter(number => number !== leader)
    const errors: string[] = []
    const loads: (readonly number[])[] = []
    let isDone = false
    // Browsers send other headers to localhost, as by HTTPS, than to a domain by plain HTTP.
    const hosts = [domain, `${id}.ipns.localhost`]
    const visitors = hosts.map(async host => {
      const page = await browser.newPage()
      page.on('pageerror', ({ message }) => errors.push(message))
      page.on('response', response => response.status() >= 400 && errors.push(`${response.status()} ${response.url()}`))
      loads.push(await load(page, () => page.goto(`http://${host}:${balancer.port}/old`)))
      while (!isDone) {
        loads.push(await load(page, () => page.reload()))
        // Without a pause, the browser would take a whole processor.
        if (!isLongRun) await sleep(500)
      }
      const last = await load(page, () => page.reload())
      await page.close()
      return last[0]
    })
    const switching = (async () => {
      for (let step = 1; step <= steps; step++) {
        // Each switch falls between a page and its script. The other visitor goes on reloading meanwhile.
        const release = await balancer.hold(hosts[step % 2] ?? '')
        const through = others[step % 2] ?? 0
        await using client = cluster.client(through)
        if (step % 2 === 1) await deploy(100 + step, through)
        else
          await client.rollBackName(
            'books',
            step === steps ? { to: (await client.name('books', { consistency: 'linearizable' }))?.versions[1]?.number } : {}
          )
        if (step === killStep) await cluster.kill(leader)
        release()
        if (step === killStep) await until('a new leader', async () => (await cluster.leader(through)) !== leader)
      }
      await allServe(lastVersion, others)
    })().finally(() => (isDone = true))
    const [, ...lastSeen] = await Promise.all([switching, ...visitors])
    assert.deepEqual(errors, [])
    assert.deepEqual(
      loads.filter(versions => new Set(versions).size > 1),
      []
    )
    assert.deepEqual(lastSeen, [lastVersion, lastVersion])
    const versions = new Set(loads.flat()).size
    console.log(`${loads.length} pages of ${versions} versions`)
    assert.ok(versions > steps / 4)
  })

  async function allServe(version: number, peers = [0, 1, 2]): Promise<void> {
    for (const number of peers)
      await until(`peer ${number} serves version ${version}`, async () => {
        const { body } = await ask(`${cluster.peer(number).gateway}/ipns/books/data.json`)
        return String(body) === String(version)
      })
  }

  async function deploy(version: number, through: number, ...words: readonly string[]): Promise<void> {
    const folder = join(cluster.dir, `site-${version}`)
    await mkdir(folder)
    for (const [name, text] of Object.entries(filesOf(version))) await writeFile(join(folder, name), text)
    const copies = ['--rmin', '2', '--rmax', '3']
    const { code, err } = await start(['deploy', folder, '--name', 'books', '--host', cluster.peer(through).rest, ...copies, ...words])
    assert.equal(code, 0, err)
  }
})

/** The page, its style, its script, what that imports, and what it fetches by a rule of `_redirects`: each tells its version. */
function filesOf(version: number): Readonly<Record<string, string>> {
  return {
    'index.html': `<!doctype html><title>${version}</title><link rel=icon href="data:,"><link rel=stylesheet href="/style.css"><script type=module src="/app.js"></script>`,
    'style.css': `html { --version: ${version} }`,
    'app.js': `import lib from './lib.js'
      const style = getComputedStyle(document.documentElement).getPropertyValue('--version')
      const lazy = Promise.all([import('./lazy.js').then(module => module.default), fetch('/api/data').then(answer => answer.json())])
      window.versions = lazy.then(rest => [document.title, style, ${version}, lib, ...rest].map(Number))`,
    'lib.js': `export default ${version}`,
    'lazy.js': `export default ${version}`,
    'data.json': String(version),
    _redirects: '/old /shelf/1 302\n/api/data /data.json 200\n/* /index.html 200\n'
  }
}

/** @returns the version of each part of the page */
async function load(page: Page, navigate: () => Promise<unknown>): Promise<readonly number[]> {
  page.setDefaultTimeout(120_000)
  await navigate()
  return (await page.evaluate<readonly number[] | undefined>('window.versions')) ?? assert.fail(`no script ran in: ${await page.content()}`)
}

async function ask(url: string, headers: IncomingHttpHeaders = {}) {
  const sent = request(url, { headers, agent: false }).end()
  const [answer] = (await once(sent, 'response')) as [IncomingMessage]
  sent.on('error', () => {})
  return { status: answer.statusCode ?? 0, headers: answer.headers, body: await buffer(answer) }
}

/** Sends each request to the next peer. It asks another one only if a connection fails, never for a status. */
class Balancer {
  dropsCookies = false
  readonly #server = createServer()
  readonly #holds = new Map<string, (release: () => void) => void>()

  static async open(gateways: readonly string[]): Promise<Balancer> {
    const balancer = new Balancer()
    let turn = 0
    balancer.#server.on('request', async ({ url = '', headers }, response) => {
      const host = headers.host?.split(':')[0] ?? ''
      const hold = url === '/app.js' ? balancer.#holds.get(host) : undefined
      if (hold && balancer.#holds.delete(host)) await new Promise<void>(release => hold(release))
      if (balancer.dropsCookies) delete headers.cookie
      const first = turn++
      for (const attempt of gateways.keys()) {
        const answer = await ask(`${gateways[(first + attempt) % gateways.length]}${url}`, headers).catch(() => undefined)
        if (answer) return void response.writeHead(answer.status, answer.headers).end(answer.body)
      }
      response.writeHead(502).end()
    })
    await once(balancer.#server.listen(0, '127.0.0.1'), 'listening')
    return balancer
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`
  }

  /** Keeps back the next request for the script of this host. @returns once it has come: the function that lets it go on */
  hold(host: string): Promise<() => void> {
    return new Promise(resolve => this.#holds.set(host, resolve))
  }

  close(): void {
    this.#server.close().closeAllConnections()
  }
}

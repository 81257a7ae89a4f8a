/** The dashboard in a real browser, in front of a peer of `test-cluster.ts`. */
import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Browser, Page } from 'playwright-core'
import type { Peer } from '../../cluster/peer.ts'
import { findChromium, launchChromium } from './chromium.ts'
import { openTestServer, type TestServer } from './rest.ts'

const program = findChromium()
/** Why tests in a browser cannot run. */
export const skip = program === undefined ? 'no Chromium is installed' : false

const axe = axeSource()
/** Why accessibility cannot be checked. */
export const skipAxe = axe === undefined && 'axe-core is not installed: run "npm ci"'

/** Names that lead to this machine. The browser does not know that, so it sends them no `Sec-Fetch-Site` by plain HTTP. */
const proxyNames = ['nas.local', 'unlisted.example']

export class Dashboard implements AsyncDisposable {
  readonly page: Page
  readonly server: TestServer
  /** Errors of scripts, and what the policy of the page has refused. */
  readonly errors: string[] = []
  readonly #browser: Browser

  private constructor(browser: Browser, page: Page, server: TestServer) {
    this.#browser = browser
    this.page = page
    this.server = server
    page.on('pageerror', ({ message }) => this.errors.push(message))
    // The browser also notes each answer that is an error.
    page.on('console', message => {
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource')) this.errors.push(message.text())
    })
  }

  static async open(peer: Peer, settings: Parameters<typeof openTestServer>[1] = {}): Promise<Dashboard> {
    const server = await openTestServer(peer, settings)
    const browser = await launchChromium(program ?? '', proxyNames)
    // An animation would be drawn sixty times a second.
    const context = await browser.newContext({ viewport: { width: 1_280, height: 800 }, reducedMotion: 'reduce' })
    // Nothing but this machine is asked, whatever addresses a test makes up.
    await context.route(
      url => url.hostname !== '127.0.0.1' && !proxyNames.includes(url.hostname),
      route => route.abort()
    )
    const page = await context.newPage()
    page.setDefaultTimeout(30_000)
    return new Dashboard(browser, page, server)
  }

  /** @param route such as `pins?q=a` */
  async goTo(route = ''): Promise<void> {
    await this.page.goto(`${this.server.url}/#/${route}`)
  }

  /** Waits until this text is seen. */
  async see(text: string | RegExp): Promise<void> {
    await this.page.getByText(text).first().waitFor()
  }

  async press(name: string | RegExp): Promise<void> {
    await this.page.getByRole('button', { name }).first().click()
  }

  /** What the accessibility checker finds on the page as it is. */
  async violations(): Promise<readonly string[]> {
    if (await this.page.evaluate('typeof axe === "undefined"')) await this.page.evaluate(`${axe}; undefined`)
    return this.page.evaluate<readonly string[]>(
      'axe.run({ resultTypes: ["violations"] }).then(({ violations }) => violations.map(({ id, nodes }) => id + ": " + nodes[0].html))'
    )
  }

  /** Drops a file with this text. */
  async drop(name: string, text: string): Promise<void> {
    const dataTransfer = await this.page.evaluateHandle(
      `(() => { const all = new DataTransfer(); all.items.add(new File([${JSON.stringify(text)}], ${JSON.stringify(name)})); return all })()`
    )
    await this.page.dispatchEvent('body', 'drop', { dataTransfer })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close()
    await this.server[Symbol.asyncDispose]()
  }
}

/** The source of axe-core, the accessibility checker, if it is installed. */
function axeSource(): string | undefined {
  try {
    return readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')
  } catch {
    return undefined
  }
}

/** The dashboard in a real browser, in front of a peer of `test-cluster.ts` or of real daemons. */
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

export const widths = { desktop: { width: 1_280, height: 800 }, phone: { width: 390, height: 780 } } as const

interface TabOptions {
  readonly width: keyof typeof widths
  readonly login?: string | undefined
}

/** One tab with the dashboard of the peer at `url`. */
export class DashboardTab {
  readonly page: Page
  readonly url: string
  /** Errors of scripts, and what the policy of the page has refused. */
  readonly errors: string[] = []

  constructor(page: Page, url: string) {
    this.page = page
    this.url = url
    page.setDefaultTimeout(30_000)
    page.on('pageerror', ({ message }) => this.errors.push(message))
    // The browser also notes each answer that is an error.
    page.on('console', message => {
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource')) this.errors.push(message.text())
    })
  }

  /** Opens the dashboard in a new tab that shares nothing with others. @param login as if the user had signed in with it */
  static async inNewContext(browser: Browser, url: string, { width, login }: TabOptions): Promise<DashboardTab & AsyncDisposable> {
    const context = await browser.newContext({ viewport: widths[width], reducedMotion: 'reduce' })
    const tab = new DashboardTab(await context.newPage(), url)
    if (login !== undefined) {
      await tab.page.goto(`${url}/webui/icon.svg`)
      await tab.page.evaluate(`sessionStorage.setItem('flotilla-login ${url}', '${login}')`)
    }
    return Object.assign(tab, { [Symbol.asyncDispose]: () => context.close() })
  }

  /** The text that is shown, without what the style sheet hides. */
  text(): Promise<string> {
    return this.page.locator('body').innerText()
  }

  /** @param route such as `pins?q=a` */
  async goTo(route = ''): Promise<void> {
    await this.page.goto(`${this.url}/#/${route}`)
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
  drop(name: string, text: string): Promise<void> {
    return this.dropAll([[name, text]])
  }

  /** Drops several files at once. Each has its text `times` times. */
  async dropAll(files: readonly (readonly [name: string, text: string, times?: number])[]): Promise<void> {
    const added = `for (const [name, text, times = 1] of ${JSON.stringify(files)}) all.items.add(new File([text.repeat(times)], name))`
    const dataTransfer = await this.page.evaluateHandle(`(() => { const all = new DataTransfer(); ${added}; return all })()`)
    await this.page.dispatchEvent('body', 'drop', { dataTransfer })
  }
}

/** A browser with one tab, and a REST server for it. */
export class Dashboard extends DashboardTab implements AsyncDisposable {
  readonly server: TestServer
  readonly #browser: Browser

  private constructor(browser: Browser, page: Page, server: TestServer) {
    super(page, server.url)
    this.#browser = browser
    this.server = server
  }

  static async open(peer: Peer, settings: Parameters<typeof openTestServer>[1] = {}): Promise<Dashboard> {
    const server = await openTestServer(peer, settings)
    const browser = await launchChromium(program ?? '', proxyNames)
    // An animation would be drawn sixty times a second.
    const context = await browser.newContext({ viewport: widths.desktop, reducedMotion: 'reduce' })
    // Nothing but this machine is asked, whatever addresses a test makes up.
    await context.route(
      url => url.hostname !== '127.0.0.1' && !proxyNames.includes(url.hostname),
      route => route.abort()
    )
    return new Dashboard(browser, await context.newPage(), server)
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

/** A page in a real browser, for tests of what a script on some origin can do. */
import { spawnSync } from 'node:child_process'
import { type Browser, chromium, type Page } from 'playwright-core'

/** The path of an installed Chromium, if there is one. */
export function findChromium(): string | undefined {
  for (const name of ['chromium', 'chromium-browser', 'google-chrome']) {
    const { status, stdout } = spawnSync('sh', ['-c', `command -v ${name}`], { encoding: 'utf8' })
    if (status === 0) return stdout.trim()
  }
  return undefined
}

/** @param names host names that the browser resolves to this machine */
export function launchChromium(program: string, names: readonly string[]): Promise<Browser> {
  const rules = names.map(name => `MAP ${name} 127.0.0.1`).join(', ')
  const args = [
    // Root may run the tests in a container.
    '--no-sandbox',
    '--disable-dev-shm-usage',
    // Emulating a GPU costs more CPU time than drawing without one.
    '--disable-gpu',
    '--disable-software-rasterizer',
    ...(rules === '' ? [] : [`--host-resolver-rules=${rules}`])
  ]
  return chromium.launch({ executablePath: program, args })
}

export class TestPage implements AsyncDisposable {
  readonly #browser: Browser
  readonly #page: Page

  private constructor(browser: Browser, page: Page) {
    this.#browser = browser
    this.#page = page
  }

  /** @param names host names that the browser resolves to this machine */
  static async open(program: string, { names = [] }: { readonly names?: readonly string[] } = {}): Promise<TestPage> {
    const browser = await launchChromium(program, names)
    return new TestPage(browser, await browser.newPage())
  }

  async goTo(url: string): Promise<void> {
    await this.#page.goto(url)
  }

  /** @returns the value of the expression, awaited if it is a promise @throws Error with the message of the page */
  evaluate<T>(expression: string): Promise<T> {
    return this.#page.evaluate<T>(expression)
  }

  /** @param file path that ends with `.png` */
  async screenshot(file: string): Promise<void> {
    await this.#page.screenshot({ path: file })
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#browser.close()
  }
}

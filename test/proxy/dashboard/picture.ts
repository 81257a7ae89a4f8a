/**
 * Makes the picture of the dashboard for the documentation, from the real page: `node test/proxy/dashboard/picture.ts docs/dashboard.png`. The
 * second argument is a page, such as `pins`, and the third `dark`. It looks best if the machine has a font such as Inter.
 */
import { Dashboard } from '../../support/dashboard.ts'
import { LargeCluster } from '../../support/large-cluster.ts'

const [file = 'docs/dashboard.png', route = '', colorScheme = 'light'] = process.argv.slice(2)

await using dashboard = await Dashboard.open(new LargeCluster({ isTroubled: process.argv.includes('troubled') }))
const { page } = dashboard
await page.emulateMedia({ colorScheme: colorScheme === 'dark' ? 'dark' : 'light' })
await dashboard.goTo(route)
await page.locator('main h1').first().waitFor()
// The first poll of the disk sizes, and the transition of the gauges.
await page.waitForTimeout(2_000)
await page.screenshot({ path: file })

/** The processes that the tests of this folder share. */
import { after } from 'node:test'
import { kuboProgram, TestKubo } from '../../support/kubo.ts'
import { LocalCluster } from '../../support/local-cluster.ts'

export const owned = new AsyncDisposableStack()
after(() => owned.disposeAsync())

export const program = await kuboProgram()
export const cluster = owned.use(await LocalCluster.start({ peers: 2 }))

// From Kubo's own tests: it looks at the root of its files twice a second.
process.env.MFS_PIN_POLL_INTERVAL = '500ms'
/** A customer's Kubo. Nobody can dial it, so content gets out only if it connects to the delegates. */
export const kubo = owned.use(await TestKubo.start({ configure: config => Object.assign(config.Addresses ?? {}, { Swarm: [] }) }))

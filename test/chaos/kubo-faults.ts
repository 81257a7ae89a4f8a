/** Faults of Kubos, whose peers keep running. */
import { type InjectedFault, injectedFault } from './faults.ts'
import type { ChaosKubo } from './kubo.ts'
import type { World } from './world.ts'

type Blow = 'killed' | 'frozen' | 'emptied' | 'another' | 'unpinnedManually'

/** One or two Kubos are killed, frozen, emptied, replaced by new ones, or lose some pins to a manual unpin. */
export async function kubosStruck(world: World): Promise<InjectedFault> {
  const { random } = world
  const [first, second] = shuffled(world)
  const blows = [
    await struck(world, first, random.pick(['killed', 'frozen', 'emptied', 'another', 'unpinnedManually', 'unpinnedManually']))
  ]
  if (random.chance(0.4)) blows.push(await struck(world, second, random.pick(['killed', 'frozen', 'unpinnedManually'])))
  const heal = async () => {
    await Promise.all(blows.map(({ heal }) => heal()))
  }
  return { ...injectedFault(blows.map(({ what }) => what).join(', '), heal, { goOn: world.running }), beganMs: performance.now() }
}

async function struck(world: World, kubo: ChaosKubo | undefined, wish: Blow): Promise<{ what: string; heal: () => Promise<void> }> {
  if (kubo === undefined) throw new Error('there is no Kubo')
  const isEmptying = wish === 'emptied' || wish === 'another'
  const blow = isEmptying && !(await mayBeEmptied(world, kubo)) ? 'killed' : wish
  const what = `the Kubo of peer-${kubo.number} (${blow})`
  switch (blow) {
    case 'killed':
      await kubo.kill()
      return { what, heal: () => kubo.start() }
    case 'frozen':
      await kubo.freeze()
      return { what, heal: () => kubo.thaw() }
    case 'unpinnedManually': {
      const cids = (world.watch?.documents ?? []).filter(() => world.random.chance(0.3))
      return { what: `${what} of ${await kubo.rob(cids)} pins`, heal: async () => {} }
    }
    case 'emptied':
    case 'another':
      await kubo.kill()
      await kubo.empty({ isAnother: blow === 'another' })
      // Its peer may not even notice that it was away.
      if (world.random.chance(0.5)) await kubo.start()
      return { what, heal: () => kubo.start() }
  }
}

/** Only if another one has everything: what no other has would be lost. */
async function mayBeEmptied({ kubos, watch }: World, kubo: ChaosKubo): Promise<boolean> {
  const snapshots = await Promise.all(kubos.filter(other => other !== kubo).map(other => other.snapshot()))
  return snapshots.some(({ pins }) => pins !== null && (watch?.documents ?? []).every(cid => pins.has(cid)))
}

function shuffled({ kubos, random }: World): readonly ChaosKubo[] {
  const start = random.below(kubos.length)
  return kubos.map((_, at) => kubos[(start + at) % kubos.length] as ChaosKubo)
}

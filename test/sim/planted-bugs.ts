/** Tests that a simulation finds its planted bugs. Any change of the product moves them to other seeds, so the long run searches anew. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import type { Loader, Run } from './runs.ts'

interface Search extends Pick<Loader<Run>, 'loadWorld'> {
  readonly seedsMax: number
  readonly profile?: string | undefined
}

export async function requireFound(name: string, { loadWorld, seedsMax, profile }: Search, t: TestContext): Promise<void> {
  const planted = await loadWorld(name)
  for (let seed = 1; seed <= seedsMax; seed++) {
    const { failure } = await planted.simulate(seed, { profile })
    if (failure === null) continue
    assert.notEqual(failure.invariant, 'no unexpected error', failure.message)
    assert.equal((await (await loadWorld()).simulate(seed, { profile })).failure, null, `seed ${seed} also fails without the planted bug`)
    return t.diagnostic(`found in seed ${seed}, by: ${failure.invariant}`)
  }
  assert.fail(`not found in ${seedsMax} seeds`)
}

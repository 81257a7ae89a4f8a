/** `npm run sim:copies`: runs seeds of the simulation of copies. */
import { runCommand } from '../sim/command.ts'
import { mutationNames, profileOf, seedsMax } from './mutations.ts'
import { archives, profiles } from './plan.ts'
import type { Outcome } from './world.ts'

process.exitCode = await runCommand<Outcome>({
  script: 'sim:copies',
  loader: import.meta.resolve('./load.ts'),
  profiles: [...Object.keys(profiles), ...Object.keys(archives)],
  mutations: mutationNames,
  profileOf,
  seedsMax,
  help: {
    ticks: 'number of calls and faults before all is repaired; drawn by the seed where it is not given',
    trace: 'writes the calls, faults, commits, commands of Kubo and warnings of the one seed to a file'
  },
  countsOf: ({ counts }) => counts
})

/** `npm run sim`: runs seeds of the simulation of consensus. */
import { runCommand } from './command.ts'
import { mutations, seedsMax } from './mutations.ts'
import { profiles } from './plan.ts'
import type { Outcome } from './world.ts'

process.exitCode = await runCommand<Outcome>({
  script: 'sim',
  loader: import.meta.resolve('./mutated.ts'),
  profiles: Object.keys(profiles),
  mutations: mutations.map(({ name }) => name),
  profileOf: mutation => mutations.find(({ name }) => name === mutation)?.profile,
  seedsMax,
  help: {
    ticks: 'length of the safety phase; drawn by the seed where it is not given',
    trace: 'writes every event of the one seed to a file; its lines of JSON are trace events as etcd/raft has them'
  },
  countsOf: ({ events, messages, committed, acknowledged }) => ({ events, messages, committed, acknowledged })
})

/** The planted bugs that a daemon can be built with: those of the simulation, and some that it cannot find, because it has no Kubo and no etcd. */
import { type Mutation, mutations as simulated } from '../sim/mutations.ts'

export const mutations: readonly Mutation[] = [
  ...simulated,
  {
    name: 'shows-a-pin-without-asking-kubo',
    file: 'tracker/tracker',
    line: "if (status.status !== 'pinned') return status",
    wrong: 'return status'
  },
  {
    name: 'does-not-miss-what-was-removed-by-hand',
    file: 'tracker/reconciler',
    line: 'return !isBusy(cid) && !(await',
    wrong: 'return false && !(await'
  },
  {
    name: 'does-not-compare-what-a-change-was-planned-on',
    file: 'consensus/etcd/changes',
    line: ', ...plans.flatMap(({ guards }) => comparisonsOf(guards, keys))]',
    wrong: ']'
  }
]

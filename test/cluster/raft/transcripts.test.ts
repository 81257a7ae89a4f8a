/**
 * What nodes say to each other, as text to read: `transcripts/*.txt`. They are compared with what the core does now; after a change that is meant,
 * `FLOTILLA_WRITE_TRANSCRIPTS=1 node --test test/cluster/raft/transcripts.test.ts` rewrites them.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { configuration, electionTicks, entries } from '../../support/raft.ts'
import { Transcript } from '../../support/transcript.ts'

const three = configuration(['a', 'b', 'c'])

const transcripts: Readonly<Record<string, () => Transcript>> = {
  election() {
    const told = new Transcript(three)
    told.say(
      `Three nodes, a, b and c, start as followers with empty logs. No node leads. The election timeout of a is over first, so a asks the others whether they
would vote for it (pre-vote). That changes nobody's term, so a node that is only cut off does not disturb the others. With its own vote and one more, a
has a majority of three. It becomes a candidate and asks for real votes, of which each node has one in a term. The new leader begins with an empty entry.
Entries are written as index/term; 0/0 is the end of an empty log.`
    )
    told.group.tick(electionTicks)
    told.say('The leader sends heartbeats. While they arrive, the election timeouts of the others begin anew each time.')
    told.group.tick()
    told.say('a crashes. The election timeout of b is over first, and c has not heard of a leader either, so it grants its vote.')
    told.group.stop('a')
    told.group.tick(electionTicks + 1)
    return told
  },

  replication() {
    const told = new Transcript(three)
    told.group.elect('a')
    told.say(
      `a leads. Entries are written as index/term. A client proposes entry 2: a sends it to the others, and it is committed once a majority has it on
disk. a and one other are enough.`
    )
    told.group.propose('a', 'two')
    told.say('Entry 3 does not reach c. It is committed all the same.')
    told.group.cut((_from, to) => to === 'c')
    told.group.propose('a', 'three')
    told.say('c can be reached again. It answers a heartbeat, so the leader checks whether c has everything, and sends what it lacks.')
    told.group.heal()
    told.group.tick()
    told.state()
    return told
  },

  conflict() {
    const told = new Transcript(three, {
      a: { log: entries([1, 1, 3]) },
      b: { log: entries([1, 1, 2, 2]) },
      c: { log: entries([1, 1, 3]) }
    })
    told.say(
      `b led in term 2, and crashed before it could send its last two entries to anybody. Then c led in term 3. The log of b is the longest, but the others
do not vote for it: their last entry has a higher term.`
    )
    told.state()
    told.say(
      `a is elected. Each append names the entry before the new ones, and a follower that does not have it refuses. So a finds the last entry that both logs
have, and replaces what b has behind it. Those entries were never committed.`
    )
    told.group.elect('a')
    told.state()
    return told
  },

  join() {
    const told = new Transcript(three, {}, ['d'])
    told.group.elect('a')
    told.say('a leads a, b and c. d joins as a learner: it gets the log and has no vote, so no commit waits for it while it catches up.')
    told.group.change('a', configuration(['a', 'b', 'c'], ['d']))
    told.say('d has caught up and gets its vote. A node uses a new configuration as soon as it is in its log, committed or not.')
    told.group.change('a', configuration(['a', 'b', 'c', 'd']))
    told.state()
    return told
  },

  snapshot() {
    const told = new Transcript(three)
    told.group.isolate('c')
    told.group.elect('a')
    told.group.propose('a', 'two')
    told.group.propose('a', 'three')
    told.group.raft('a').compact(2)
    told.say(
      `c was cut off while a and b committed three entries. a has removed the first two from its log, because their changes are in its state. So it cannot
send them to c, and tells it to fetch a snapshot of the state.`
    )
    told.group.heal()
    told.group.tick()
    told.say('The driver of c has fetched and installed the snapshot, which is as of entry 2. From there on c gets the log.')
    told.group.raft('c').install({ index: 2, term: 1, configuration: { index: 0, configuration: three } })
    told.group.run()
    return told
  },

  transfer() {
    const told = new Transcript(three)
    told.group.elect('a')
    told.say(
      `a leads, and is about to stop. b has the whole log, so a asks it to take over at once. b needs no pre-vote, and c votes for it though it has just
heard from its leader, because the request says that the leader wants it.`
    )
    told.group.raft('a').transfer('b')
    told.group.run()
    told.state()
    return told
  }
}

for (const [name, tell] of Object.entries(transcripts)) {
  test(`the transcript of ${name} is what the nodes say today`, () => {
    const file = join(import.meta.dirname, 'transcripts', `${name}.txt`)
    const { text } = tell()
    if (process.env.FLOTILLA_WRITE_TRANSCRIPTS === '1') writeFileSync(file, text)
    assert.equal(text, readFileSync(file, 'utf8'))
  })
}

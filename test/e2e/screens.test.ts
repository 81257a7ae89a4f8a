/** `status` and `health` on a terminal of 80 by 24, in front of real Kubos with their default settings. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stripVTControlCharacters } from 'node:util'
import { setSetting } from '../../cli/up/local-kubo.ts'
import { damageBlock } from '../support/block-files.ts'
import { answeredOnTerminal, runner } from '../support/command.ts'
import { type KuboConfig, useDefaultSettings } from '../support/kubo.ts'
import { KuboWorld } from '../support/kubo-world.ts'
import { collect } from '../support/stream.ts'
import { until } from '../support/until.ts'

// Covers: cli/commands/health, cli/commands/pin, src/status, cli/output.ts

function configure(config: KuboConfig) {
  useDefaultSettings(config)
  setSetting(config, 'Datastore.StorageMax', '10GB')
}

test('each state begins with its headline, has one entry for its cause, and fits', async t => {
  await using world = await KuboWorld.open({ peers: 3, configure })
  const { client, rest } = world.peer(0)
  const screen = async (command: string, awaited: RegExp) => {
    const text = await until(
      `${command} shows ${awaited}`,
      async () => {
        const seen = stripVTControlCharacters(await answeredOnTerminal(rest, `stty cols 80 rows 24; flotilla ${command}`, ''))
        return awaited.test(seen.replace(/\s+/g, ' ')) ? seen : undefined
      },
      60_000
    )
    t.diagnostic(`\n${text}`)
    // The line with the exit code stands for the prompt.
    const lines = text.trimEnd().split('\n')
    assert.ok(lines.length <= 24 && lines.every(line => line.length <= 80 && line.split('"').length % 2 === 1), text)
    return text
  }
  await screen('health', /peer-0.*peer-1.*peer-2.*Restart that Kubo/)
  for (const kubo of world.kubos) {
    await kubo.stop()
    await kubo.run()
    await kubo.call(`swarm/connect?arg=/ip4/127.0.0.1/tcp/${world.source.swarm}/p2p/${world.source.id}`)
  }
  const [cid = assert.fail()] = await world.content(1)
  await client.pin(cid)
  await collect(client.follow(cid, { until: 'all' }))
  const well = await screen('status', /^All is well\..* 2 pieces of advice/)
  assert.ok(well.split('\n').findIndex(line => line.startsWith('exit')) <= 12)
  await screen('health', /^All is well\..*Advice for the Kubo of peer-0, peer-1, peer-2 > .* Notes - .*exit 0/)
  assert.equal((await runner(rest)('health')).out, '')

  await world.kill(2)
  await screen('status', /^peer-2 does not answer: start flotilla there, or check its network\..* peer-2 no answer/)
  for (const command of ['status --long', 'health'])
    assert.doesNotMatch(await screen(command, /^Nothing is lost, but peer-2 is unreachable\..*If one more peer fails/), /copied/)
  await world.start(2)
  await screen('status', /^All is well/)

  await world.kubo(2).stop()
  await screen('status', /^The Kubo of peer-2 does not answer: start it\..* peer-2 Kubo down/)
  await screen('status --long', / peer-2 \w+, Kubo down/)
  await world.kubo(2).run()
  await screen('status', /^All is well/)

  await world.source.kill()
  for (const kubo of world.kubos) await damageBlock(kubo, cid, 'flip')
  await collect(client.recoverAll({ scrub: 'full' }))
  await screen('status', /^1 pin is lost/)
  for (const command of ['status --long', 'health'])
    await screen(command, new RegExp(`^1 pin cannot be read now[^!]*! 1 pin is lost.*${cid}[^!~]*$`))
})

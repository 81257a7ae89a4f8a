/** Who is let into a cluster, as an operator sees it: real daemons, without Kubo. */
import assert from 'node:assert/strict'
import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseInvitation } from '../../src/api/json/invitation-line.ts'
import type { TestHost } from '../support/host.ts'
import { TestHosts } from '../support/hosts.ts'
import { settled } from '../support/settled.ts'
import { until } from '../support/until.ts'

// Covers: cluster/peers, cli/commands/peers, cli/commands/init.ts, cli/folder

/** The first one has founded a cluster. */
async function founded(hosts: readonly TestHost[], variables: Record<string, string> = {}): Promise<void> {
  await hosts[0]?.run('flotilla init', { variables })
  await hosts[0]?.start()
}

async function invitation(host: TestHost, words = ''): Promise<string> {
  const { code, out, err } = await host.run(`flotilla peers add ${words}`)
  assert.deepEqual([code, err], [0, ''])
  assert.match(out, /^flotilla-invitation-2:\S+\n$/)
  return out
}

async function joined(host: TestHost, stdin: string): Promise<void> {
  const { code, err } = await host.run('flotilla init --join -', { stdin })
  assert.equal(code, 0, err)
  await host.start()
}

async function votersSeenBy(host: TestHost): Promise<number> {
  await using client = host.client()
  return (await client.overview()).peers.filter(({ isVoter }) => isVoter).length
}

// Evidence for: RS31
test('a running peer that is removed stays out, though it comes back empty with its identity and the secret, until it is invited again', async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  const [a, b, c] = world.hosts as [TestHost, TestHost, TestHost]
  await founded(world.hosts)
  await joined(b, await invitation(a))
  // As the dashboard shows it.
  await using founder = a.client()
  const { line } = await founder.invite({ withLine: true })
  assert.ok(line)
  await joined(c, line.reveal())
  await settled([a, b, c], { ignoresKubos: true })
  await using client = c.client()
  const { id } = await client.id()
  assert.equal((await b.run(`flotilla peers rm ${id}`)).code, 0)
  await c.kill()
  await rm(join(c.folder, 'data'), { recursive: true })

  const said = new RegExp(`peer ${id} was removed from the cluster on \\S+Z, and stays out until it is invited again`)
  await assert.rejects(c.start(), said, 'with the invitation that it had')
  await rm(join(c.folder, 'invitation.json'))
  for (const member of [a, b]) await assert.rejects(c.start('--bootstrap', member.address), said, 'with the secret')
  assert.equal(await votersSeenBy(a), 2)

  const own = await readFile(join(c.folder, 'service.json'), 'utf8')
  const { out } = await c.run('flotilla init --join -', { stdin: await invitation(a, `--peer ${id}`) })
  assert.match(out, /configuration kept in/)
  assert.equal(await readFile(join(c.folder, 'service.json'), 'utf8'), own)
  await c.start()
  await settled([a, b, c], { ignoresKubos: true })
})

test('an invitation lets in one of two newcomers, ends in its time, and is listed and revoked', async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  const [a, b, c] = world.hosts as [TestHost, TestHost, TestHost]
  await founded(world.hosts)
  const shared = await invitation(a)
  for (const host of [b, c]) await host.run('flotilla init --join -', { stdin: shared })
  const [first, second] = await Promise.allSettled([b.start(), c.start()])
  assert.deepEqual([first.status, second.status].toSorted(), ['fulfilled', 'rejected'])
  const [inside, outside, reason] = first.status === 'fulfilled' ? [b, c, second] : [c, b, first]
  await using client = inside.client()
  const { id } = await client.id()
  assert.match(String((reason as PromiseRejectedResult).reason), new RegExp(`the invitation was used by ${id}`))

  const short = await invitation(a, '--for 1s')
  const needless = await invitation(a, '--for 2w')
  await until('the short one has expired', async () => /expired/.test((await inside.run('flotilla peers invitations')).out))
  await settled([a, inside], { ignoresKubos: true })
  const { out: list } = await inside.run('flotilla peers invitations')
  assert.match(list, new RegExp(`^ID +STATE +EXPIRES +FOR +USED BY\\n\\w+ +used .* any peer +${id}\\n\\w+ +expired .*\\n\\w+ +open .*\\n$`))
  const [, open = ''] = /^(\w+) +open/m.exec(list) ?? []
  assert.equal((await inside.run(`flotilla peers revoke ${open}`)).code, 0)
  assert.match((await a.run(`flotilla peers revoke ${open}`)).err, new RegExp(`there is no invitation ${open}`))
  for (const [line, said] of [
    [short, /the invitation has expired on \S+Z: "flotilla peers add"/],
    [needless, /the invitation is no longer valid/]
  ] as const) {
    assert.equal((await outside.run('flotilla init --join -', { stdin: line })).code, 0)
    await assert.rejects(outside.start(), said)
  }
  for (const host of [a, inside, outside]) {
    const token = Buffer.from(parseInvitation(needless).token?.reveal() ?? []).toString('base64url')
    assert.ok(!host.log.includes(token))
  }
  await joined(outside, await invitation(a))
  await settled([a, b, c], { ignoresKubos: true })
})

test('with flotilla.admission = invitation the secret alone lets nobody in, under any leader', async () => {
  await using world = await TestHosts.open('a', 'b', 'c')
  const [a, b, c] = world.hosts as [TestHost, TestHost, TestHost]
  await founded(world.hosts, { CLUSTER_FLOTILLA_ADMISSION: 'invitation' })
  // The second one has the default.
  await joined(b, await invitation(a))
  await settled([a, b], { ignoresKubos: true })
  const { secret } = JSON.parse(await readFile(join(a.folder, 'service.json'), 'utf8')).cluster
  await c.run('flotilla init', { variables: { CLUSTER_SECRET: secret } })
  for (const member of [a, b])
    await assert.rejects(
      c.start('--bootstrap', member.address),
      /this cluster lets in only peers with an invitation \(flotilla\.admission\)/
    )
  const { out } = await c.run('flotilla init --join -', { stdin: await invitation(b) })
  assert.match(out, /configuration kept in/)
  await c.start()
  await settled([a, b, c], { ignoresKubos: true })
})

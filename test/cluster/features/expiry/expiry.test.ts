/** What `health` says about certificates and tokens as the days pass, on real peers whose wall clocks the test sets. */
import assert from 'node:assert/strict'
import { X509Certificate } from 'node:crypto'
import { test } from 'node:test'
import { Announcer, announcementsMax, type Deadline } from '../../../../cluster/features/expiry/deadlines.ts'
import type { TokenOptions } from '../../../../src/api/customers.ts'
import { ClusterError } from '../../../../src/errors.ts'
import { certificates } from '../../../support/certificates.ts'
import { type TestCluster, testCluster } from '../../../support/test-cluster.ts'
import { until } from '../../../support/until.ts'

const dayMs = 86_400_000
const [hour, minute] = [1 / 24, 1 / 1_440]

class World {
  /** The days since the start. */
  day = 0
  /** How many days the clock of each peer is ahead. */
  readonly ahead = [0, 0, 0]
  cluster!: TestCluster // `open` sets it

  static async open({ peers = 1, startMs = Date.now() }: { peers?: 1 | 2 | 3; startMs?: number } = {}): Promise<World> {
    const world = new World()
    const offsetMs = startMs - Date.now()
    const wallMs = (number: number): number => Math.round(Date.now() + offsetMs + (world.day + (world.ahead[number] ?? 0)) * dayMs)
    world.cluster = await testCluster({ peers, wallMs })
    return world
  }

  async token(name: string, days: number, options: TokenOptions = {}): Promise<string> {
    return (await this.cluster.addToken(name, { forMs: days * dayMs, ...options })).token.reveal()
  }

  /** @returns whether the last call was accepted */
  use(secret: string, days: readonly number[], member = 0): boolean {
    const accepted = days.map(day => {
      this.day = day
      return !(this.cluster.member(member).peer.access.holder(secret, '', 'rest') instanceof ClusterError)
    })
    return accepted.at(-1) ?? false
  }

  /** What the health of a member says about `subject` on that day. */
  async stage(subject: string, day = this.day, member = 0): Promise<string> {
    this.day = day
    const { notes = [], problemDetails = [] } = await this.cluster.member(member).peer.overview()
    const names = (text: string): boolean => text.toLowerCase().includes(subject.toLowerCase())
    const problems = problemDetails.filter(({ text }) => names(text)).map(({ code }) => code)
    return [...problems, ...notes.filter(names).map(() => 'advice')].join() || 'nothing'
  }

  stages(subject: string, days: readonly number[]): Promise<readonly string[]> {
    return Array.fromAsync(days, day => this.stage(subject, day))
  }
}

function range(first: number, last: number, step = 1): readonly number[] {
  return Array.from({ length: Math.floor((last - first) / step) + 1 }, (_, at) => first + at * step)
}

const expiredAtMs = Date.parse(new X509Certificate(certificates.expired.cert).validTo)
const served = (pem: string, section = 'api.restapi') => ({ section, file: '/etc/port.pem', pem })

test('a certificate is advice from two weeks before, a problem from three days before until two weeks after, and over when it is renewed', async () => {
  const world = await World.open({ startMs: expiredAtMs - 20 * dayMs })
  for (const section of ['api.restapi', 'api.gateway']) world.cluster.noteCertificate(served(certificates.expired.cert, section))
  const problem = 'certificate-expiring'
  const stages = await world.stages('certificate in /etc/port.pem', [5.9, 6.1, 16.9, 17.1, 20.1, 33.9, 34.1])
  assert.deepEqual(stages, ['nothing', 'advice', 'advice', problem, problem, problem, 'advice'])
  for (const section of ['api.restapi', 'api.gateway']) world.cluster.noteCertificate(served(certificates.first.cert, section))
  assert.equal(await world.stage('certificate'), 'nothing')
})

test('an issuer that ends before the certificate is named, and a key in the same file is not', async () => {
  const world = await World.open({ startMs: expiredAtMs - dayMs })
  world.cluster.noteCertificate(served(`${certificates.first.key}${certificates.first.cert}${certificates.expired.cert}`))
  const { problems } = await world.cluster.overview()
  assert.match(
    problems.join(),
    /^The issuer CN=expired of the HTTPS certificate in \/etc\/port\.pem expires on 2021-01-01T00:00:00Z, and is in use at peer-0\. Renew it[^/]*$/
  )
})

test('one clock that is ahead announces nothing', async () => {
  const world = await World.open({ peers: 3, startMs: expiredAtMs - 20 * dayMs })
  world.cluster.noteCertificate(served(certificates.expired.cert))
  world.ahead[0] = 19
  assert.equal(await world.stage('certificate'), 'nothing')
  world.ahead[1] = 19
  await until('two clocks announce it', async () => (await world.stage('certificate')) === 'certificate-expiring')
})

test('a token in daily use is announced, an unused one is not, and a problem ends when the token is extended', async () => {
  const world = await World.open()
  const secret = await world.token('uploader', 90)
  await world.token('unused', 90)
  const stageAfter = (days: readonly number[]): Promise<string> => {
    world.use(secret, days)
    return world.stage('token uploader')
  }
  const stages = await Array.fromAsync([range(0, 75), range(76.5, 86.5), [87.5], [90.5]], stageAfter)
  assert.deepEqual(stages, ['nothing', 'advice', 'token-expiring', 'token-expiring'])
  assert.equal(await world.stage('unused'), 'nothing')
  assert.match(
    (await world.cluster.overview()).problems.join(),
    /uploader has expired on .* at peer-0\. .*"flotilla token edit uploader --for 90d"/
  )
  await world.cluster.changeToken('uploader', { forMs: 90 * dayMs })
  assert.equal(await world.stage('uploader'), 'nothing')
})

test('the problem of an expired token ends after its last refusal, and after two weeks even if the calls go on', async () => {
  const world = await World.open()
  const secret = await world.token('uploader', 90)
  assert.equal(world.use(secret, [96]), false)
  assert.deepEqual(await world.stages('uploader', [98.9, 99.1]), ['token-expiring', 'nothing'])
  world.use(secret, [103.9])
  assert.deepEqual(await world.stages('uploader', [103.9, 104.1]), ['token-expiring', 'advice'])
})

test('after five days of silence, a weekly token is a problem and one that was called every hour is not', async () => {
  const world = await World.open()
  const [weekly, replaced] = [await world.token('weekly', 90), await world.token('replaced', 90)]
  world.use(weekly, range(6, 83, 7))
  world.use(replaced, range(80, 83, hour))
  assert.deepEqual([await world.stage('weekly', 88), await world.stage('replaced', 88)], ['token-expiring', 'advice'])
  assert.deepEqual(await world.stages('weekly', [92.9, 93.1]), ['token-expiring', 'nothing'])
  assert.equal(await world.stage('replaced', 90.1), 'nothing')
})

test('a token that is used only at another member is announced by all, also after that member has restarted', async () => {
  const world = await World.open({ peers: 2 })
  const secret = await world.token('uploader', 90)
  await until('the second peer has the new time of the first', async () => (await world.stage('clocks', 88, 1)) === 'nothing')
  world.use(secret, [88], 1)
  await world.cluster.member(1).restart()
  for (const member of [1, 0]) await until('it is a problem', async () => (await world.stage('uploader', 88, member)) === 'token-expiring')
  assert.match((await world.cluster.overview()).problems.join(), /was recently used at peer-1\./)
})

test('customers cause only advice, of which there is a bounded amount, and see none of it', async () => {
  const world = await World.open()
  const secrets = await Array.fromAsync(range(0, 29), at => world.token(`shop${at}`, 90, { prefix: `shop${at}/` }))
  const own = await world.token('uploader', 90.2)
  for (const day of [89, 91]) {
    for (const secret of [...secrets, own]) world.use(secret, [day])
    assert.deepEqual([await world.stage('shop'), await world.stage('uploader')], [Array(5).fill('advice').join(), 'token-expiring'])
  }
  assert.match((await world.cluster.overview()).notes?.join() ?? '', /More tokens that are in use expire soon/)
  const customer = world.cluster.access.holder(await world.token('ann', 90, { prefix: 'ann/' }), '')
  assert.ok('api' in customer)
  assert.doesNotMatch(JSON.stringify(await customer.api.overview()), /shop|uploader/)
})

test('a previous secret that is still used is announced until its grace period is ended', async () => {
  const world = await World.open()
  const old = (await world.cluster.addToken('uploader')).token.reveal()
  const next = (await world.cluster.rotateToken('uploader', { graceMs: 7 * dayMs })).token.reveal()
  world.use(next, [0])
  assert.equal(await world.stage('uploader'), 'nothing')
  world.use(old, range(0.5, 6.5))
  assert.equal(await world.stage('previous secret of the token uploader'), 'token-expiring')
  assert.equal(world.use(old, [12]), false)
  assert.equal(await world.stage('previous secret of the token uploader'), 'token-expiring')
  await world.cluster.changeToken('uploader', { endsGrace: true })
  assert.equal(await world.stage('uploader'), 'nothing')
})

test('the tokens of jobs are advice only at first, and a problem only if one is refused for minutes', async () => {
  const world = await World.open()
  const stages: string[] = []
  let secret = ''
  for (const job of [0, 1, 2]) {
    world.day = job * 2 * hour
    secret = await world.token(`job${job}`, hour)
    world.use(secret, [world.day, world.day + 10 * minute])
    stages.push((await world.stages(`job${job}`, [world.day, world.day + 48 * minute, world.day + hour])).join())
  }
  assert.deepEqual(stages, ['advice,nothing,nothing', 'nothing,nothing,nothing', 'nothing,nothing,nothing'])
  world.use(secret, [1])
  assert.equal(await world.stage('job2'), 'advice')
  world.use(secret, [1 + 6 * minute])
  assert.deepEqual(await world.stages('job2', [1 + 20 * minute, 1 + 22 * minute]), ['token-expiring', 'nothing'])
})

test('an old token that is extended by two days each day is quiet, until the extensions stop', async () => {
  const world = await World.open()
  const secret = await world.token('uploader', 101)
  const stages: string[] = []
  for (const day of range(100, 103)) {
    world.use(secret, [day])
    await world.cluster.changeToken('uploader', { forMs: 2 * dayMs })
    world.use(secret, [day, day + 0.9])
    stages.push(await world.stage('uploader'))
  }
  assert.deepEqual(stages, ['advice', 'nothing', 'nothing', 'nothing'])
  world.use(secret, [104.9])
  assert.equal(await world.stage('uploader'), 'token-expiring')
})

function certificateOf(fromDay: number, days: number, subject = 'a'): Deadline {
  return {
    kind: 'certificate',
    subject,
    remedy: '',
    series: subject,
    from: fromDay * dayMs,
    until: (fromDay + days) * dayMs,
    canBeProblem: true
  }
}

test('a certificate for six days that is renewed after four is quiet from its first renewal on, and a yearly one keeps its two weeks', () => {
  const announcer = new Announcer()
  const stage = (deadline: Deadline, day: number): string =>
    announcer.due([deadline], day * dayMs).map(({ isProblem }) => (isProblem ? 'problem' : 'advice'))[0] ?? 'nothing'
  assert.deepEqual([stage(certificateOf(0, 6), 4), stage(certificateOf(4, 6), 8)], ['advice', 'nothing'])
  assert.deepEqual([stage(certificateOf(8, 6), 13), stage(certificateOf(8, 6), 13.5)], ['advice', 'problem'])
  assert.deepEqual([stage(certificateOf(0, 365, 'b'), 352), stage(certificateOf(360, 365, 'b'), 712)], ['advice', 'advice'])
})

test('a report has a bounded number of announcements', () => {
  const many = range(1, 50).map(at => certificateOf(0, 100, `${at}`))
  assert.equal(new Announcer().due(many, 99 * dayMs).length, announcementsMax)
})

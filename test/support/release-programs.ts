/** Programs as they were written against earlier releases of the package. They have to compile, as they are, with the types of today. */

const nouns = `
import type { ClusterApi, Collected, ImportProgress, Overview, PeerHealth, PeerId, PeerInfo, Pin, PinProgress, PinStatus, RepositorySize, StateExport } from 'flotilla'
declare const pin: Pin, info: PeerInfo, status: PinStatus, state: StateExport
async function* none(): AsyncGenerator<never> {}
const health = (id: PeerId): PeerHealth => ({ id, name: 'a', role: 'leader', isVoter: true, lagEntries: 0, appliedIndex: 1, stateHash: '', freeBytes: 1, queued: 0, pinning: 0, failed: 0, pinned: 0, kuboError: '', silentMs: 0 })
const overview = (id: PeerId): Overview => ({ clusterId: '', answeredBy: id, leader: id, term: 1, voters: 1, votersReached: 1, peers: [health(id)], pins: 0, copies: {}, problems: [] })
const first = {
  async id(): Promise<PeerInfo> { return info },
  async version(): Promise<string> { return '' },
  peers: (): AsyncIterable<PeerInfo> => none(),
  async removePeer(): Promise<void> {},
  async leave(): Promise<void> {},
  async pin(): Promise<Pin> { return pin },
  async unpin(): Promise<Pin> { return pin },
  async allocation(): Promise<Pin> { return pin },
  allocations: (): AsyncIterable<Pin> => none(),
  pinPages: () => none(),
  async status(): Promise<PinStatus> { return status },
  statuses: (): AsyncIterable<PinStatus> => none(),
  follow: (): AsyncIterable<PinProgress> => none(),
  repositories: (): AsyncIterable<RepositorySize> => none(),
  collectGarbage: (): AsyncIterable<Collected> => none(),
  async exportState(): Promise<StateExport> { return state },
  importPins: (): AsyncIterable<ImportProgress> => none(),
  async overview(): Promise<Overview> { return overview(info.id) }
}
`

export const releasePrograms: Readonly<Record<string, string>> = {
  'a test double of the first release': `${nouns}
export class Fake implements ClusterApi {
  id = first.id; version = first.version; peers = first.peers; removePeer = first.removePeer; leave = first.leave; pin = first.pin
  unpin = first.unpin; allocation = first.allocation; allocations = first.allocations; pinPages = first.pinPages; status = first.status
  statuses = first.statuses; follow = first.follow; repositories = first.repositories; collectGarbage = first.collectGarbage
  exportState = first.exportState; importPins = first.importPins; overview = first.overview
}
export const double: ClusterApi = first
`,
  'a program that calls what came later': `
import { type ClusterApi, type Cid, FlotillaClient, type PeerHealth, type PinStatus, parseCid } from 'flotilla'
export async function mend(cluster: ClusterApi, text: string): Promise<PinStatus> {
  const cid: Cid = parseCid(text)
  await cluster.cancel(cid, { local: true })
  for await (const { text } of cluster.events({ follow: false })) console.log(text)
  const { problem } = await cluster.explain(cid)
  const { peers } = await cluster.overview()
  console.log(problem, (await cluster.plan()).length, peers.map(checked))
  return cluster.recover(cid)
}
const checked = ({ inspectionAgeMs, recordsAgeMs, duty, name }: PeerHealth): string => {
  const age: number | null = inspectionAgeMs
  return name + (age === null ? '' : age.toFixed()) + (recordsAgeMs !== null && recordsAgeMs < 1_000 ? 'now' : '') + (duty ?? '')
}
const client = new FlotillaClient({ address: '/ip4/127.0.0.1/tcp/9094' })
export const mended: Promise<PinStatus> = mend(client, '')
export const typed: Promise<string | null> = client.overview().then(({ peers }) => peers[0]?.inspectionAgeMs?.toFixed() ?? null)
`,
  'a test double of 0.2.0 whose later methods have only what its program needs': `${nouns}
export const double: ClusterApi = { ...first, findPins: async () => ({ pins: [] }), plan: () => [], tokens: undefined }
export const names: Promise<string[]> = double.findPins({ search: 'a' }).then((page: { pins: Pin[] }) => page.pins.map(({ name }) => name))
`,
  'an own Caller and Access of 0.2.0, which lack the later calls': `${nouns}
import type { Access, Author, Caller, TypedClusterApi } from 'flotilla'
type Second =
  | ('invite' | 'invitations' | 'revokeInvitation' | 'addToken' | 'tokens' | 'removeToken' | 'publish')
  | ('publications' | 'unpublish' | 'outsideCopies' | 'answerFollower' | 'setDuty' | 'plan' | 'changePins')
  | ('findPins' | 'explain' | 'requested' | 'recover' | 'cancel' | 'recoverAll' | 'events')
  | ('feed' | 'secretStatus' | 'replaceSecret' | 'endOldSecret' | 'shortage' | 'activity')
declare const api: Pick<TypedClusterApi, keyof typeof first | Second>, author: Author
export const caller: Caller = { author, may: 'read', prefix: '', api }
export class Guest implements Caller { author = author; may = 'read' as const; prefix = ''; api = api }
export const access: Access = { holder: (token, address) => ({ ...caller, prefix: token + address, api }), user: () => new Guest() }
`,
  'an own Caller of 0.3.0, and a program that uses its calls': `
import type { Access, Author, Caller, Cid, ClusterApi, FlotillaClient, OwnedRequest } from 'flotilla'
declare const cid: Cid, client: FlotillaClient, author: Author, access: Access
export const caller: Caller = { author, may: 'read', prefix: '', api: client }
export const api: ClusterApi = access.user(author).api
export const requests: Promise<readonly OwnedRequest[]> = caller.api.requests(cid)
export const names = caller.api.tokens().then(tokens => tokens.map(({ name }) => name))
`,
  'a test double with what came later': `${nouns}
import type { Cid, PinPlacement, SecretStatus } from 'flotilla'
declare const placement: PinPlacement, secret: SecretStatus
export class Fake implements Pick<ClusterApi, 'explain' | 'recover' | 'secretStatus' | 'recoverAll' | 'overview'> {
  async explain(_cid: Cid): Promise<PinPlacement> { return placement }
  async recover(_cid: Cid, _options?: { local?: boolean | undefined }): Promise<PinStatus> { return status }
  async secretStatus(): Promise<SecretStatus> { return secret }
  recoverAll(): AsyncIterable<PinStatus> { return none() }
  overview = first.overview
}
export const whole: PeerHealth = { ...health(info.id), inspectionAgeMs: null, recordsAgeMs: 7, duty: 'full', tags: {} }
`
}

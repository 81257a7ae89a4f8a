/** `name/*` and `key/*` for the names of the cluster, with Kubo's arguments and answers. */
import { base58btc } from 'multiformats/bases/base58'
import { z } from 'zod'
import { currentVersion, type Name, pathOfVersion } from '../../../src/api/names.ts'
import { tryParse } from '../../../src/errors.ts'
import { cidFromBytes, formatDuration, parseGoDuration, tryPeerId } from '../../../src/text/codec.ts'
import { parseTarget } from '../../../src/text/ipfs-path.ts'
import { readQuery } from '../http/target.ts'
import { kuboError } from '../http/upstream.ts'
import type { Call } from './call.ts'
import { cidText, isBaseName } from './cid-text.ts'
import { goJson, xmlElement } from './command-answer.ts'
import { type CommandContext, pinError } from './context.ts'

/** Before Kubo 0.43, `ipfs` sends one of these if its user gives none. They would replace the cluster's longer lifetime and shorter TTL. */
const implicit = { lifetimes: ['24h', '48h0m0s'], ttls: ['1h0m0s', '5m0s'] }
const keyList = z.object({ Keys: z.array(z.object({ Name: z.string(), Id: z.string() })).nullable() })
type Key = NonNullable<z.infer<typeof keyList>['Keys']>[number]

export async function namePublish(context: CommandContext): Promise<void> {
  const { api, author, call, args, signal } = context
  const options = recordOptionsOf(call)
  const [argument = ''] = args
  if (args.length > 1) throw kuboError(`expected 1 argument(s), got ${args.length}`)
  const target = parseTarget(context.names.pathOf(argument) ?? argument)
  const key = call.text('key') ?? 'self'
  const known = key === 'self' ? null : await api.name(key, { signal })
  if (known?.id == null) throw kuboError('no key by the given name was found: "flotilla name set" or "flotilla name import" makes a name')
  let name: Name = known
  try {
    for await (const progress of api.setName(known.label, target, { ...options, mustExist: true, author, signal }))
      name = progress.name ?? name
  } catch (error) {
    throw pinError(error)
  }
  const version = currentVersion(name)
  const [Name, Value] = [known.id, version ? pathOfVersion(version) : '']
  const text = call.flag('quieter', false) ? `${Name}\n` : `Published to ${Name}: ${Value}\n`
  await send(context, { json: { Name, Value }, text, xml: xmlElement('IpnsEntry', { Name, Value }) })
}

export async function nameResolve(context: CommandContext): Promise<void> {
  const [argument = ''] = context.args
  const Path = context.names.pathOf(argument, { mayBeBare: true })
  if (Path === undefined) throw kuboError('could not resolve name')
  await send(context, { json: { Path }, text: `${Path}\n`, xml: xmlElement('ResolvedPath', { Path }) })
}

export async function listKeys(context: CommandContext): Promise<void> {
  const { api, call, signal, mayUseKubo } = context
  const base = call.text('ipns-base') ?? 'base36'
  const isMultihash = base === 'b58mh' || base === 'v0'
  if (!isMultihash && !isBaseName(base)) throw kuboError(`cannot get key encoder: unsupported multibase encoding: ${base}`)
  const idText = (id: string) => {
    const peerId = tryPeerId(id)
    if (peerId === undefined || isMultihash) return peerId ?? id
    return cidText(cidFromBytes(Uint8Array.of(1, 0x72, ...base58btc.baseDecode(peerId))), { name: base, upgrades: true })
  }
  const own: Key[] = []
  for await (const { label, id } of api.names({ signal })) if (id !== null) own.push({ Name: label, Id: id })
  // Under a label that both have, `name/publish` uses the key of the cluster.
  const labels = new Set(own.map(({ Name }) => Name))
  const ofKubo = mayUseKubo ? (await kuboKeys(context, call.name)).filter(({ Name }) => !labels.has(Name)) : []
  const Keys = [...ofKubo, ...own].map(({ Name, Id }) => ({ Name, Id: idText(Id) }))
  const widthOf = (field: keyof Key) => Keys.reduce((width, key) => Math.max(width, key[field].length + 1), 0)
  const [idWidth, nameWidth] = [widthOf('Id'), widthOf('Name')]
  const lineOf = ({ Name, Id }: Key) => (call.flag('l', false) ? `${Id.padEnd(idWidth)}${Name.padEnd(nameWidth)}\n` : `${Name}\n`)
  const xml = `<KeyOutputList>${Keys.map(key => xmlElement('Keys', key)).join('')}</KeyOutputList>`
  await send(context, { json: { Keys }, text: Keys.map(lineOf).join(''), xml })
}

/** For a new key in Kubo under a label of the cluster, which would hide it. */
export async function refuseLabel({ args: [label] }: CommandContext): Promise<void> {
  throw labelTaken(label)
}

/** `key/rm` and `key/rename` with a label of the cluster. Kubo may still have the key that was imported from it, and should lose it. */
export async function changeKuboKeys(context: CommandContext): Promise<void> {
  const { call, args, kubo, answer, signal, names } = context
  const isRename = call.name === 'key/rename'
  if (isRename && names.isLabel(args[1] ?? '')) throw labelTaken(args[1])
  const inKubo = new Set((await kuboKeys(context, 'key/list')).map(({ Name }) => Name))
  const label = args.find(label => names.isLabel(label) && !inKubo.has(label))
  if (label !== undefined) {
    const way = isRename ? 'and cannot be renamed' : `so "flotilla name rm ${label}" removes it`
    throw kuboError(`${label} is a name of the cluster, ${way}`)
  }
  const options = [...readQuery(call.query)].filter(([name]) => ['l', 'force', 'f', 'ipns-base', 'encoding', 'enc'].includes(name))
  const query = [['arg', args] as const, ...options].flatMap(([name, values]) => values.map((value): [string, string] => [name, value]))
  await answer.write(await kubo.text(call.name, query, signal))
  answer.end()
}

/** @throws ClusterError with Kubo's messages */
function recordOptionsOf(call: Call) {
  if (call.flag('allow-offline', false) && call.flag('allow-delegated', false))
    throw kuboError('cannot use both --allow-offline and --allow-delegated flags')
  const [lifetime, ttl, sequence] = ['lifetime', 'ttl', 'sequence'].map(name => call.text(name))
  const lifetimeMs = durationOf(lifetime, 'error parsing lifetime option: ')
  if (lifetimeMs !== undefined && lifetimeMs <= 0) throw kuboError(`lifetime must be greater than zero, got ${lifetime}`)
  const ttlMs = durationOf(ttl, '')
  if (ttlMs !== undefined && ttlMs < 0) throw kuboError(`ttl must not be negative, got ${ttl}`)
  if (ttlMs !== undefined && lifetimeMs !== undefined && ttlMs > lifetimeMs)
    throw kuboError(`ttl (${formatDuration(ttlMs)}) must not be greater than lifetime (${formatDuration(lifetimeMs)})`)
  if (sequence !== undefined && !(/^\d+$/.test(sequence) && Number.isSafeInteger(Number(sequence))))
    throw kuboError('the sequence number must be a whole number below 2^53')
  return {
    ttlMs: implicit.ttls.includes(ttl ?? '') ? undefined : ttlMs && Math.round(ttlMs),
    lifetimeMs: implicit.lifetimes.includes(lifetime ?? '') ? undefined : lifetimeMs && Math.ceil(lifetimeMs),
    sequence: sequence === undefined ? undefined : Number(sequence),
    isV1Compatible: call.flag('v1compat', true)
  }
}

function durationOf(text: string | undefined, prefix: string): number | undefined {
  const ms = text === undefined ? undefined : tryParse(() => parseGoDuration(text))
  if (text !== undefined && ms === undefined) throw kuboError(`${prefix}time: invalid duration ${JSON.stringify(text)}`)
  return ms
}

async function kuboKeys({ kubo, signal }: CommandContext, command: string): Promise<readonly Key[]> {
  const answer = keyList.safeParse(await kubo.json(command, {}, signal))
  if (!answer.success) throw kuboError('listing keys failed: the answer of Kubo cannot be read')
  return answer.data.Keys ?? []
}

function labelTaken(label = ''): Error {
  return kuboError(`key with name '${label}' already exists: it is a name of the cluster`)
}

async function send({ call, answer }: CommandContext, { json, ...others }: { json: unknown; text: string; xml: string }): Promise<void> {
  await answer.write(call.format === 'json' ? goJson(json) : others[call.format])
  answer.end()
}

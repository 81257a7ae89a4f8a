/** Kubos whose `Import` settings give the same upload different CIDs. A member that does not report its settings is not compared. */
import { effectiveImportValues, type ImportValues, importKeys, knowsImportKey, rawLeavesKey } from '../../../src/kubo/import-settings.ts'
import { adviceNote } from '../../../src/status/advice.ts'
import { peerNames } from '../../../src/text/name-lists.ts'
import type { PeerId } from '../../../src/types.ts'
import type { HealthView } from '../feature-health.ts'
import { type DetectedProblem, detected } from '../problem.ts'

interface Member {
  readonly id: PeerId
  readonly name: string
  readonly version: string | null
  readonly values: ImportValues
}

/** Members that make the same CIDs. */
interface Group {
  readonly members: readonly Member[]
  /** The member whose settings the others are to copy. */
  readonly model: Member
}

/** One problem for each group of members that differs from the largest. */
export function differingImports(view: HealthView): readonly DetectedProblem[] {
  const [usual, ...others] = groupsOf(view, effectiveImportValues)
  if (usual === undefined) return []
  const expected = effectiveImportValues(usual.model.values)
  return others.map(({ members, model }) => {
    const differences = Object.entries(effectiveImportValues(model.values))
      .filter(([key, value]) => value !== expected[key])
      .map(([key, value]) => `${key} is ${value} instead of ${expected[key]}`)
    return detected(
      'kubo-import-differs',
      { about: model.id, urgency: 'later', peers: members.map(({ id }) => id) },
      `${peerNames(members)}: an upload gets another CID there than at ${peerNames(usual.members)}, because in Kubo ${differences.join(', ')}`,
      ...stepsToCopy(usual.model, members),
      'Existing pins keep their CIDs. If most of them were made with the other settings, give those to all Kubos instead'
    )
  })
}

/** Raw leaves that are not set follow the CID version of each upload, so Kubos that otherwise agree can still differ in that case. */
export function importNotes(view: HealthView): readonly string[] {
  if (groupsOf(view, effectiveImportValues).length > 1) return []
  const [usual, other] = groupsOf(view, values => values[rawLeavesKey] ?? null)
  if (usual === undefined || other === undefined) return []
  const cause = `an upload with --cid-version gets another CID there than at ${peerNames(usual.members)}, because only some Kubos set ${rawLeavesKey}`
  const text = [cause, ...stepsToCopy(usual.model, other.members)].join('. ')
  return [adviceNote({ subject: `the Kubo of ${peerNames(other.members)}`, text: `${text}.` })]
}

/** The largest group comes first. Ties go to the one that is closest to Kubo's defaults, and are decided alike on all peers. */
function groupsOf({ answering, reportOf }: HealthView, traitOf: (values: ImportValues) => unknown): readonly Group[] {
  const members = answering.flatMap(({ id, name }): readonly Member[] => {
    const setup = reportOf(id)?.kuboSetup
    return setup?.imports ? [{ id, name, version: setup.version, values: setup.imports }] : []
  })
  const byPlainness = (one: Member, other: Member): number =>
    Object.keys(one.values).length - Object.keys(other.values).length || (one.id < other.id ? -1 : 1)
  return [...Map.groupBy(members, ({ values }) => JSON.stringify(traitOf(values))).values()]
    .map(group => ({ members: group, model: group.reduce((best, one) => (byPlainness(one, best) < 0 ? one : best)) }))
    .sort((one, other) => other.members.length - one.members.length || byPlainness(one.model, other.model))
}

/** A key that the model does not set is unset too, because some defaults depend on other keys and on the options of an upload. */
function stepsToCopy(model: Member, members: readonly Member[]): readonly string[] {
  const keys = importKeys.filter(key => members.some(({ values }) => values[key] !== model.values[key]))
  const outdated = members.filter(({ version }) => keys.some(key => !knowsImportKey(version, key)))
  const commands = keys.map(key => {
    const value = model.values[key] ?? null
    return `ipfs config ${typeof value === 'string' ? '' : '--json '}${key} ${typeof value === 'string' ? value.replaceAll(' ', '') : value}`
  })
  return [
    ...(outdated.length > 0 ? [`First upgrade the Kubo of ${peerNames(outdated)}, which does not know all of these settings`] : []),
    `Run "${commands.join('; ')}" there, and restart Kubo`
  ]
}

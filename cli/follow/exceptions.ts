/** The options `--except` and `--allow`. */
import { exceptedTarget } from '../../cluster/features/followers/volunteer/follower.ts'
import { invalid } from '../../src/errors.ts'
import { withoutLogin } from '../../src/secret.ts'
import { isPath, versionsOf } from '../../src/text/codec.ts'
import { parsePath } from '../../src/text/ipfs-path.ts'

interface Typed {
  readonly except?: readonly string[] | undefined
  readonly allow?: readonly string[] | undefined
}

/**
 * The exceptions after a command. Earlier ones stay, unless they are allowed again, or an empty `--except` removes all. CIDs are stored in their plain form.
 * @throws ClusterError `invalid`
 */
export function changedExceptions(before: readonly string[], { except = [], allow = [] }: Typed): readonly string[] {
  let texts = except.includes('') ? [] : before
  for (const text of allow) {
    const left = texts.filter(other => !isSame(text, other))
    if (left.length === texts.length) throw invalid(`--allow "${withoutLogin(text)}" is none of the exceptions: see "flotilla follow ls"`)
    texts = left
  }
  for (const text of except.filter(text => text !== '').map(parseException))
    if (!texts.some(other => isSame(text, other))) texts = [...texts, text]
  return texts
}

function parseException(text: string): string {
  const target = exceptedTarget(text)
  if (target === undefined) return text
  if (!isPath(target)) return target
  const { namespace, root } = parsePath(target)
  const way = namespace === 'ipns' ? 'name the CID of the pin, which "ipfs resolve" shows' : `--except ${root} leaves out all of it`
  throw invalid(`--except ${target} is a path, and only whole pins can be left out: ${way}`)
}

function isSame(one: string, other: string): boolean {
  const [target, otherTarget] = [exceptedTarget(one), exceptedTarget(other)]
  if (target === undefined || isPath(target)) return one === other
  return versionsOf(target).some(cid => cid === otherTarget)
}

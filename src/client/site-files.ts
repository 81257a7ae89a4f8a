/** Which files of a folder belong to a site. The command and the dashboard share these rules, so both get the same CID. */
import { type ClusterError, refused } from '../errors.ts'

/** Published by mistake, these give away secrets or the whole history of a project. */
const neverDeployed = /^\.(git|hg|svn|ssh|npmrc|envrc|env(\..*)?)$/is
/** File managers write these, so they differ between machines. */
const litter = /^(\.DS_Store|\._.*|__MACOSX|Thumbs\.db|desktop\.ini)$/is

/** @param options.hidden includes other names that begin with a dot. `.well-known` is always included */
export function isLeftOut(name: string, { hidden = false }: { readonly hidden?: boolean } = {}): boolean {
  if (neverDeployed.test(name) || litter.test(name)) return true
  return !hidden && name.startsWith('.') && name !== '.well-known'
}

/** @param what a file or a folder, as a message names it */
export function changedMeanwhile(what: string): ClusterError {
  return refused(`${what} has changed during the upload: try again when nothing writes to it, or upload a copy`)
}

/**
 * What the owner should know before these files are deployed as a site, as sentences.
 * @param paths relative to the top of the site, separated by `/`
 */
export function siteWarnings(paths: readonly string[]): readonly string[] {
  const warnings: string[] = []
  if (!paths.includes('index.html')) {
    const similar = paths.find(path => /^index\.html?$/i.test(path))
    const built = paths.find(path => /^(dist|build|out|public|_?site|www)\/index\.html$/.test(path))
    const hint = similar ? `: rename ${similar}` : built ? `: did you mean its folder ${built.split('/')[0]}?` : ''
    warnings.push(`the folder has no index.html, so visitors see a list of its files${hint}`)
  }
  const modules = paths.filter(path => /(^|\/)node_modules\//.test(path)).length
  if (modules > 0) warnings.push(`node_modules is published too (${modules} of ${paths.length} files): a built site rarely needs it`)
  // Bytes that are not UTF-8 have become the replacement character.
  const garbled = paths.find(path => path.includes('\ufffd'))
  if (garbled !== undefined) warnings.push(`the name "${garbled}" is not UTF-8, so links do not find it: rename it`)
  // macOS finds such a file under either spelling, and a gateway does not.
  const decomposed = paths.find(path => path !== path.normalize('NFC'))
  if (decomposed !== undefined)
    warnings.push(`"${decomposed}" has its accents as separate characters (NFD), so a link that is typed as usual does not find it`)
  return warnings
}

/**
 * Tells from its path whether a file can ever change. A wrong "hashed" leaves a stale file in browsers for a year, and a wrong "versioned"
 * costs one conditional request, so only the first needs strong evidence.
 */
import type { Path } from '../../src/sites/paths.ts'

/** `hashed`: a bundler has named it after its content. `versioned`: a script or style whose name probably changes with it. `script`: another one. */
export type AssetKind = 'hashed' | 'versioned' | 'script' | 'other'

const script = /\.(m?js|css)$/i
const code = /\.(m?js|css|map|wasm|woff2?|[ot]tf|eot)$/
/** People also name these after ids and dates, and replace them. */
const media = /\.(avif|gif|ico|jpe?g|png|svg|webp|mp[34]|webm)$/
/** Where Vite, webpack, Create React App and Docusaurus write. People put files there too. */
const bundlerFolder = /\/(assets|assets\/(chunks|images)|static\/media)\/[^/]*$/
/** Paths that only a generator writes, and always with a hash. */
const generated = [
  /\/(_astro|_nuxt|_app\/immutable\/\w+)\/([^/]*\.)?(?![a-z-]{8})[\w-]{8}(_\w{1,8})?\.\w+$/,
  /\/_next\/static\/(chunks|css|media)\/(.*[/.-])?(?=[a-z_~-]{0,20}\d)[\da-z_~-]{8,20}(\.p)?\.\w+$/,
  /\/assets\/(chunks\/(framework|theme)|[^/]*\.md)\.[\w-]{8}(\.lean)?\.js$/,
  /\/assets\/inter-(roman|italic)-[a-z-]+\.(?=[\w-]+[A-Z\d])[\w-]{8}\.woff2$/
]
const ending = String.raw`(?:\.(?:min|chunk|bundle))?\.\w+(?:\.map)?$`
const hexToken = new RegExp(String.raw`(?:[.-]|^(?=\w{16}))([\da-f]{8,128})${ending}`)
const base64Token = new RegExp(String.raw`[.-]([\w-]{8})${ending}`)
const uuid = /[\da-f]{4}-[\da-f]{4}-[\da-f]{12}/
const versioned = /[\da-f]{8}|[.-](?=[\w-]{1,7}[A-Z\d])[\w-]{8}\.|[.-][B-D][\w-]{7}\.|\d\.\d+\.\d/
/** Bounds the time of the expressions above. */
const pathLengthMax = 512

export function assetKindOf({ segments, hasTrailingSlash }: Path): AssetKind {
  const name = hasTrailingSlash ? '' : (segments.at(-1) ?? '')
  if ((code.test(name) || media.test(name)) && isHashed(`/${segments.join('/')}`, name)) return 'hashed'
  if (!script.test(name)) return 'other'
  return versioned.test(name) ? 'versioned' : 'script'
}

function isHashed(path: string, name: string): boolean {
  if (path.length > pathLengthMax) return false
  if (generated.some(pattern => pattern.test(path))) return true
  const isInBundlerFolder = bundlerFolder.test(path)
  if (!(isInBundlerFolder || code.test(name)) || uuid.test(name)) return false
  return isRandomHex(hexToken.exec(name)?.[1] ?? '') || (isInBundlerFolder && isRandomBase64(base64Token.exec(name)?.[1] ?? ''))
}

/** Dates and words with a number, such as `20240101b`, `01feb2024` and `facade01`, are not. */
function isRandomHex(token: string): boolean {
  return /\d[a-f]+\d|[a-f]\d+[a-f]/.test(token) && !/^((19|20)\d\d[01]\d[0-3]\d[a-f]+|\d+(feb|dec))\d+$/.test(token)
}

/** Counts the pieces that are no words, as in `DnVm69Rg` but not in `SemiBold`. Three of Rollup's four hashes begin with B, C or D. */
function isRandomBase64(token: string): boolean {
  if (!/[a-z]/.test(token) || !/[A-Z].*[A-Z]/.test(token)) return false
  const pieces = token.replace(/v\d+$|(?<=\d)x/gi, '').match(/[A-Z]?[a-z]+|[A-Z]+(?![a-z])/g) ?? []
  const odd = pieces.filter(piece => /^(.|[^aeiouy]+)$|[^aeiouy]{4}|q[^u]/i.test(piece) && !fontStyle.test(piece))
  return odd.length >= (/^[B-D]/.test(token) ? 2 : 3)
}

const fontStyle = /^(Bd|Blk|Cn|Lt|Md)$/

/** Where the official build of Kubo for a platform is published, and its checksum. */
import { textIn, type Variables } from '../../config/environment.ts'
import { kuboVersion } from './cache.ts'

export interface KuboArchive {
  /** URLs of the same file, in the order in which they are tried. */
  readonly urls: readonly string[]
  /** SHA-512 in hex. `null` if we have none for the platform. */
  readonly checksum: string | null
}

/** By file name, so that they cannot outlive a change of the version. README.md has the command that prints them. */
const checksums: Readonly<Record<string, string>> = {
  'kubo_v0.43.1_linux-amd64.tar.gz':
    'ff53b2428794fc8cca39505d28c15b4cceaef4b90a09284f291f611fcdc8c06399690575fc89cbd4d85ef71f3652581296c6f2e710386f887c8edf36b6e89d71',
  'kubo_v0.43.1_linux-arm64.tar.gz':
    '70f082584651ef78fb5b07448be53bb0adf141aadcb7eea15ffa59bd9ca78fed46781c2cf5915b3528c591052f97486067fedb0a7a1415abd5bfd44942921501',
  'kubo_v0.43.1_darwin-amd64.tar.gz':
    'efe0c1561595fbf7b5bdc3fc651863697c2bf388eed5f8c94c163f60d9575201808538abba84f652718f015ad1af6e3c01ced1321ddb2082f934ba8952e4a4ab',
  'kubo_v0.43.1_darwin-arm64.tar.gz':
    'bc282d781d856736051ce6d216ba47d52bec703f1a54ab5fa20fba26a92e4af3e8fb131e220cdf01f20205f1effb1a5b7bedbdeff15e8edbbe8e5b01923a7cbb'
}

/** Go's names for processors, where they differ from those of Node.js. */
const processors: Readonly<Record<string, string>> = { x64: 'amd64', ia32: '386' }

/** `KUBO_DIST_URL` or `GO_IPFS_DIST_URL` names a mirror of dist.ipfs.tech, as for the npm package `kubo`. No other site is asked then. */
export function kuboArchive(variables: Variables, { platform, arch }: { readonly platform: string; readonly arch: string }): KuboArchive {
  const mirror = (textIn(variables, 'KUBO_DIST_URL') ?? textIn(variables, 'GO_IPFS_DIST_URL'))?.trim().replace(/\/+$/, '')
  const sites =
    mirror === undefined ? ['https://github.com/ipfs/kubo/releases/download', 'https://dist.ipfs.tech/kubo'] : [`${mirror}/kubo`]
  const file = `kubo_v${kuboVersion}_${platform}-${processors[arch] ?? arch}.tar.gz`
  return { urls: sites.map(site => `${site}/v${kuboVersion}/${file}`), checksum: checksums[file] ?? null }
}

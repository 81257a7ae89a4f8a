/** `npm run bench -- NAME [ARGUMENTS]` runs one benchmark. Without a name it lists them. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

const benchmarks: Readonly<Record<string, string>> = {
  add: 'an upload by REST, by the IPFS proxy, and to Kubo',
  backup: 'a backup, beside ipfs dag export',
  'backup-get': 'files from a backup, beside restic',
  'block-index': 'the index of a million blocks',
  collection: 'a garbage collection among a million blocks, and what clients notice',
  continents: 'ten distant members: their copies, and the loss of their leader',
  copies: 'copies between near and distant Kubos',
  'dead-cids': 'an import with dead CIDs among its pins',
  etcd: 'commits with etcd',
  'etcd-catching-up': 'a million pins in etcd',
  'etcd-failover': 'the pause after a member of etcd fails',
  everyday: 'small uploads, reads and unpins at the IPFS proxy, beside ipfs-cluster',
  followers: 'a simulation of 10,000 followers',
  gateway: 'the gateway, beside nginx',
  joining: 'clusters of up to thirty peers',
  'large-pin': 'one large pin through restarts, a collection and an update',
  links: 'the time until all copies exist, on limited links',
  lookups: 'pins that need slow provider lookups',
  'many-files': 'one upload of many small files to distant members',
  names: 'an idle peer with many names',
  'one-client': 'one pin after another, beside ipfs-cluster',
  owners: 'pages of one owner among many',
  proxy: 'the IPFS proxy, beside nginx and ipfs-cluster',
  'published-list': 'a published list of a million pins',
  repair: 'the repair after a member dies, on limited links, beside ipfs-cluster',
  'repair-scale': 'the start of a repair, the count of copies and an idle peer, with millions of pins',
  rest: 'an idle cluster, and the loss of its leader',
  restoring: 'a simulation of the repair after a lost peer',
  scale: 'up to a million agreed pins',
  scrub: 'a scrub, beside ipfs repo verify',
  'small-uploads': 'small uploads between distant members and beside large ones, also with ipfs-cluster',
  status: 'the latency of statuses',
  stored: 'peers and Kubos with many stored pins',
  sync: 'the cost of syncing blocks'
}

const [name, ...words] = process.argv.slice(2)
if (name !== undefined && Object.hasOwn(benchmarks, name)) {
  // Some benchmarks start their own file again, in a network namespace.
  process.exitCode = spawnSync(process.execPath, [join(import.meta.dirname, `${name}.ts`), ...words], { stdio: 'inherit' }).status ?? 1
} else {
  console.log('npm run bench -- NAME [ARGUMENTS]\nThe top of bench/NAME.ts describes its arguments and variables.\n')
  for (const [known, subject] of Object.entries(benchmarks)) console.log(`  ${known.padEnd(18)}${subject}`)
  process.exitCode = name === undefined ? 0 : 2
}

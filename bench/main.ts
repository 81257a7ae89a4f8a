/** `npm run bench -- NAME [ARGUMENTS]` runs one benchmark. Without a name it lists them. */
import { spawnSync } from 'node:child_process'
import { join } from 'node:path'

const benchmarks: Readonly<Record<string, string>> = {
  backup: 'a backup, beside ipfs dag export',
  collection: 'a garbage collection among a million blocks, and what clients notice',
  compare: 'all that ipfs-cluster can do too, through each interface, with the worst ratio first',
  copies: 'copies between near and distant Kubos',
  'etcd-catching-up': 'a million pins in etcd',
  gateway: 'the gateway, beside nginx',
  joining: 'clusters of up to thirty peers',
  links: 'the time until all copies exist, on limited links',
  'many-files': 'one upload of many small files to distant members',
  'new-version': 'an upload after a small change, on a limited link',
  repair: 'the repair after a member dies, on limited links, beside ipfs-cluster',
  'repair-scale': 'the start of a repair, the count of copies and an idle peer, with millions of pins',
  scale: 'up to a million agreed pins',
  scrub: 'a scrub, beside ipfs repo verify',
  'small-uploads': 'small uploads between distant members and beside large ones, also with ipfs-cluster',
  stored: 'peers and Kubos with many stored pins',
  sync: 'the cost of syncing blocks',
  transfers: 'small calls and large transfers at the IPFS proxy and the gateway, beside another checkout'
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

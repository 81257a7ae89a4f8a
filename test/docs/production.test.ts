/** The files for production in docs/production: each is checked by the program that it is for, as far as that is here, and by what flotilla knows. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { test } from 'node:test'

const root = resolve(import.meta.dirname, '../..')
const folder = join(root, 'docs/production')
const text = (file: string) => readFileSync(join(folder, file), 'utf8')
const hasProgram = (name: string) => spawnSync('sh', ['-c', `command -v ${name}`], { env: searching }).status === 0
const searching = { ...process.env, PATH: `${process.env.PATH}:/usr/sbin:/sbin` }

test('systemd accepts the units', { skip: !hasProgram('systemd-analyze') && 'systemd is not installed' }, () => {
  const units = readdirSync(folder).filter(file => /\.(service|timer)$/.test(file))
  assert.equal(units.length, 4)
  const { stderr, stdout } = spawnSync('systemd-analyze', ['verify', '--man=no', ...units.map(file => join(folder, file))], {
    encoding: 'utf8'
  })
  // It also speaks of units of this machine.
  const complaints = `${stdout}${stderr}`.split('\n').filter(line => units.some(unit => line.includes(unit)))
  // systemd looks for a folder of a user only at the start.
  assert.deepEqual(complaints, [])
})

test('the firewall loads, also twice, leaves the rules of other programs, and has the ports that other machines need', {
  skip: !['nft', 'unshare'].every(hasProgram) && 'nftables or unshare is not installed'
}, t => {
  const withOptional = text('firewall.nft').replace(/# (.* accept)$/gm, '$1')
  const script = 'nft add table ip docker && nft --file "$1" && nft --file - && nft list ruleset'
  // In a network of its own.
  const { status, stdout, stderr } = spawnSync('unshare', ['-rn', 'sh', '-c', `cat | { ${script}; }`, 'sh', join(folder, 'firewall.nft')], {
    input: withOptional,
    encoding: 'utf8',
    env: searching
  })
  if (/unshare|Operation not permitted/.test(stderr)) return t.skip(`no network of its own here: ${stderr.trim()}`)
  assert.equal(status, 0, stderr)
  assert.match(stdout, /^table ip docker/m)
  const listed = readFileSync(join(root, 'docs/installation.md'), 'utf8').match(/(?<=^\| )\d{4}\b/gm) ?? []
  const behindNginx = ['9094', '9095', '9097']
  const needed = listed.filter(port => !behindNginx.includes(port))
  const open = stdout.match(/(?<=dport )\d{4}\b/g) ?? []
  // Kubo has TCP and UDP. Peers and metrics have a rule for each family of addresses.
  assert.deepEqual(open.toSorted(), [...needed, '4001', '9096', '8888'].toSorted())
})

/** `flotilla deploy` and `flotilla name set`: give a name a new version. */

import { checkDeploy, type Deployed, type DeployOptions, deploy, switchName } from '../../../src/client/deploy.ts'
import { type FlotillaClient, openCalls } from '../../../src/client/node-client.ts'
import { siteWarnings } from '../../../src/client/site-files.ts'
import { refused } from '../../../src/errors.ts'
import { refusePasswords } from '../../../src/sites/passwords.ts'
import { ruleWarnings } from '../../../src/sites/rule-warnings.ts'
import { type CommonOptions, clientSettings } from '../../connection.ts'
import { peerCommand } from '../../peer-command.ts'
import { namedTarget } from '../../pin-names.ts'
import { onStopSignal } from '../../stop-signals.ts'
import { readWhole } from '../add/local-file.ts'
import { CopiesDisplay } from '../pin/wait.ts'
import { labelOf, messageOption, nameArgument, settingsOf, versionMessageOf, withNameFlags } from './settings.ts'
import { readSite, type Site } from './site-folder.ts'
import { SiteUpload } from './site-upload.ts'
import { newDomains, printSummary } from './summary.ts'

/** Paths in the note about what is left out. */
const namedMax = 5

export const deployCommand = peerCommand({
  builder: parser =>
    withNameFlags(
      parser
        .positional('folder', { type: 'string', path: 'file', demandOption: true, describe: 'The built site, or a single file' })
        .option('name', { ...nameArgument, alias: 'label', describe: 'Label of the name, such as books; the first deploy creates it' })
        .option('message', messageOption)
    )
      .option('hidden', { type: 'boolean', alias: 'H', default: false, describe: 'Include files whose names begin with a dot' })
      .option('follow-links', { type: 'boolean', default: false, describe: 'Also follow symbolic links that lead out of the folder' })
      .option('dry-run', { type: 'boolean', default: false, describe: 'Check the site, list the files that differ, and change nothing' })
      .example('$0 deploy ./dist --name books --domain books.example', 'also prints the DNS records to set')
      .epilogue(
        'A deploy that fails changes nothing, and unchanged content adds no version. .well-known is always included; .git and .env files never are.'
      ),
  async handler(options, client) {
    const label = labelOf(options.name)
    const settings = { ...settingsOf(options), message: versionMessageOf(options.message) }
    const site = await readSite(options.folder, options)
    await refusePasswords(site.files, readWhole)
    await using calls = openCalls(clientSettings(options))
    const upload = new SiteUpload({ client, calls, site, notes: await notesOn(site), isJson: options.json === true })
    if (!options.dryRun) return await runAndPrint(client, options, call => deploy(client, label, upload, { ...settings, ...call }))
    const before = await checkDeploy(client, label, upload, settings)
    const domains = settings.domains?.filter(domain => !before?.domains.includes(domain)) ?? []
    await upload.printChanges(before?.label ?? label, before, domains)
  }
})

export const setCommand = peerCommand({
  command: 'set <name> <cid>',
  describe: 'Pin content, wait for its copies, and make it the current version of a name',
  builder: parser =>
    withNameFlags(
      parser
        .positional('name', { ...nameArgument, describe: 'Label of the name, such as books; it is created if it is missing' })
        .positional('cid', { type: 'string', demandOption: true, describe: 'A CID or the name of a pin, or a path below one' })
        .option('message', messageOption)
    )
      .example('$0 name set books bafybei…', 'after another tool has uploaded the site')
      .epilogue('Unlike "deploy", this does not check _redirects and _headers.'),
  async handler(options, client) {
    const label = labelOf(options.name)
    const target = await namedTarget(client, options.cid)
    const settings = { ...settingsOf(options), message: versionMessageOf(options.message) }
    await runAndPrint(client, options, async call => {
      const before = await client.checkName(label, { ...settings, signal: call.signal })
      return switchName(client, { label, before }, target, { ...settings, ...call })
    })
  }
})

/** The first Ctrl-C lets `run` clean up. A second one ends the process. */
async function runAndPrint(client: FlotillaClient, options: CommonOptions, run: (call: DeployOptions) => Promise<Deployed>): Promise<void> {
  const interrupted = new AbortController()
  using running = new DisposableStack()
  const display = running.use(new CopiesDisplay())
  running.use(onStopSignal(() => interrupted.abort(refused('interrupted: the name was not changed'))))
  const { name, before, isNewVersion } = await run({
    signal: interrupted.signal,
    onProgress(progress) {
      if (progress.step === 'copies' && !options.json) display.show(progress.copies)
    }
  })
  running.dispose()
  const title = isNewVersion ? `version ${name.current} is live` : `the content is unchanged, version ${name.current} stays`
  await printSummary(client, { name, title, domains: newDomains(name, before), fields: { new_version: isNewVersion } }, options)
}

async function notesOn({ files, isFolder, leftOut }: Site): Promise<readonly string[]> {
  if (!isFolder) return ['this is a single file, so the name leads to that file, and to nothing beside it']
  const more = leftOut.length > namedMax ? ` and ${leftOut.length - namedMax} more` : ''
  return [
    ...(leftOut.length > 0 ? [`left out: ${leftOut.slice(0, namedMax).join(', ')}${more}`] : []),
    ...siteWarnings(files.map(({ path }) => path)),
    ...(await ruleWarnings(files, readWhole))
  ]
}

/** `flotilla deploy` and `flotilla name set`: give a name a new version. */

import type { AddedFile } from '../../../src/api/json/add.ts'
import { type Deployed, type DeployOptions, type DeploySource, deploy, switchName } from '../../../src/client/deploy.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { siteWarnings } from '../../../src/client/site-files.ts'
import { refused } from '../../../src/errors.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import { command } from '../../command.ts'
import { type CommonOptions, connect } from '../../connection.ts'
import { counted, noteLine, ProgressLine, sizeOf } from '../../output.ts'
import { UploadForm } from '../add/upload-form.ts'
import { CopiesDisplay } from '../pin/wait.ts'
import { labelOf, messageOf, messageOption, nameArgument, settingsOf, withSettings } from './settings.ts'
import { readSite, type Site } from './site-folder.ts'
import { newDomains, printSummary } from './summary.ts'

/** Intervals of the progress of an upload: on a terminal, and in the log of a script. */
const progressMs = 200
const loggedProgressMs = 10_000
/** Paths in the note about what is left out. */
const namedMax = 5
const stopSignals = ['SIGINT', 'SIGTERM', 'SIGHUP'] as const

export const deployCommand = command({
  builder: parser =>
    withSettings(
      parser
        .positional('folder', { type: 'string', path: 'file', demandOption: true, describe: 'The built site, or a single file' })
        .option('name', { ...nameArgument, describe: 'Label of the name, such as books; the first deploy creates it' })
        .option('message', messageOption)
    )
      .option('hidden', { type: 'boolean', alias: 'H', default: false, describe: 'Include files whose names begin with a dot' })
      .option('follow-links', { type: 'boolean', default: false, describe: 'Also follow symbolic links that lead out of the folder' })
      .example('$0 deploy ./dist --name books --domain books.example', 'also prints the DNS records to set')
      .epilogue(
        'A deploy that fails changes nothing, and unchanged content adds no version. .well-known is always included; .git and .env files never are.'
      ),
  async handler(options) {
    const label = labelOf(options.name)
    const settings = { ...settingsOf(options), message: messageOf(options.message) }
    const site = readSite(options.folder, options)
    await using client = connect(options)
    await runAndPrint(client, options, call => deploy(client, label, sourceOf(client, site, options), { ...settings, ...call }))
  }
})

export const setCommand = command({
  command: 'set <name> <cid>',
  describe: 'Pin content, wait for its copies, and make it the current version of a name',
  builder: parser =>
    withSettings(
      parser
        .positional('name', { ...nameArgument, describe: 'Label of the name, such as books; it is created if it is missing' })
        .positional('cid', { type: 'string', demandOption: true, describe: 'A CID, or a path below one' })
        .option('message', messageOption)
    ).example('$0 name set books bafybei…', 'after another tool has uploaded the site'),
  async handler(options) {
    const label = labelOf(options.name)
    const target = typedTarget(options.cid)
    const settings = { ...settingsOf(options), message: messageOf(options.message) }
    await using client = connect(options)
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
  const stop = () => interrupted.abort(refused('interrupted: the name was not changed'))
  for (const name of stopSignals) {
    process.once(name, stop)
    running.defer(() => void process.off(name, stop))
  }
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

function sourceOf(client: FlotillaClient, site: Site, { json }: CommonOptions): DeploySource {
  const form = UploadForm.ofFiles(site.files)
  const { totalBytes } = form
  return {
    bytes: totalBytes,
    async upload(options) {
      // Only now, so that a deploy which is refused prints nothing else.
      for (const note of notesOn(site)) noteLine(note)
      if (!json) noteLine(`uploading ${counted(site.files.length, 'file')}, ${sizeOf(totalBytes)}`)
      let last: AddedFile | undefined
      using line = new ProgressLine()
      const isShown = process.stderr.isTTY
      const showProgress = () => {
        const text =
          form.sentBytes < totalBytes
            ? `${sizeOf(form.sentBytes)} of ${sizeOf(totalBytes)} sent`
            : 'everything is sent, and the peer stores it'
        if (isShown) line.show(text)
        else if (!json) noteLine(text)
      }
      using _timer = setInterval(showProgress, isShown ? progressMs : loggedProgressMs)
      for await (last of client.add(form.bytes(), { ...options, type: form.type, isWrapped: site.isFolder }));
      return last
    }
  }
}

function notesOn({ files, isFolder, leftOut }: Site): readonly string[] {
  if (!isFolder) return ['this is a single file, so the name leads to that file, and to nothing beside it']
  const more = leftOut.length > namedMax ? ` and ${leftOut.length - namedMax} more` : ''
  return [
    ...(leftOut.length > 0 ? [`left out: ${leftOut.slice(0, namedMax).join(', ')}${more}`] : []),
    ...siteWarnings(files.map(({ name }) => name.toString()))
  ]
}

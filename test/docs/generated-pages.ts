/** The pages that are generated from the code, in whole or in part. `npm run docs` runs this file, which then writes them. */
import { readFileSync, writeFileSync } from 'node:fs'
import { resolve } from 'node:path'
import { alertRules } from './alert-rules.ts'
import { commandsPage } from './commands-page.ts'
import { configurationPage } from './configuration-page.ts'
import { grafanaBoard } from './grafana-board.ts'
import { ipfsProxyPage } from './ipfs-proxy-page.ts'
import { withSettingCommands, withSettingsTable } from './kubo-settings.ts'
import { limitsPage } from './limits-page.ts'
import { metricsPage } from './metrics-page.ts'
import { restApiPage } from './rest-api-page.ts'

export const docsFolder = resolve(import.meta.dirname, '../../docs')

/** Each generator gets the present text of its page, so that it can keep the parts that are not generated. */
export const generatedPages: Readonly<Record<string, (present: string) => string | Promise<string>>> = {
  'reference/commands.md': commandsPage,
  'reference/configuration.md': configurationPage,
  'reference/ipfs-proxy.md': ipfsProxyPage,
  'reference/limits.md': limitsPage,
  'reference/metrics.md': metricsPage,
  'reference/rest-api.md': restApiPage,
  'production.md': withSettingsTable,
  'production/flotilla.rules.yml': () => alertRules(),
  'production/grafana.json': grafanaBoard,
  'production/ipfs.service': withSettingCommands,
  'production/kubernetes.yaml': withSettingCommands,
  'production/kubo-settings.sh': withSettingCommands
}

if (import.meta.main) {
  for (const [name, generate] of Object.entries(generatedPages)) {
    const path = resolve(docsFolder, name)
    const present = readFileSync(path, 'utf8')
    const page = await generate(present)
    if (page === present) continue
    writeFileSync(path, page)
    console.log(`wrote docs/${name}`)
  }
}

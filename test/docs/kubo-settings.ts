/** Prints the recommended settings of Kubo into the files that apply or list them. */
import assert from 'node:assert/strict'
import { syncScript } from '../../src/kubo/datastore.ts'
import { configCommand, recommendedSettings } from '../../src/kubo/recommended-settings.ts'
import { rowsOf } from './table.ts'

/** Replaces the commands below the comment that announces them in a script, a unit or a manifest. Each begins as the first one does. */
export function withSettingCommands(file: string): string {
  const block = /(?<=# The recommended settings.*\n)(.*)ipfs config .*\n(?:\1.*ipfs config .*\n)*/
  assert.match(file, block)
  return file.replace(block, (_, start: string) => {
    const sync = start.startsWith('Exec') ? `sh -c '${syncScript.split('$').join('$$')}'` : syncScript
    // The script comes last, because it relies on the indentation that `ipfs config` writes.
    return [...recommendedSettings.map(configCommand), sync].map(command => `${start}${command}\n`).join('')
  })
}

export function withSettingsTable(page: string): string {
  const table = /^\| setting \| value \| so that \|(\n\|.*)*/m
  assert.match(page, table)
  const rows = recommendedSettings.map(({ key, value, purpose }) => [`\`${key}\``, `\`${value}\``, purpose])
  rows.unshift(['`sync` of flatfs in `Datastore.Spec`', '`true`', 'acknowledged content [survives a power cut](#syncing)'])
  return page.replace(table, rowsOf(['setting', 'value', 'so that'], rows))
}

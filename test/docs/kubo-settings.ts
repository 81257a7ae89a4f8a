/** Prints the recommended settings of Kubo into the files that apply or list them. */
import assert from 'node:assert/strict'
import { configCommand, recommendedSettings } from '../../src/kubo/recommended-settings.ts'
import { rowsOf } from './table.ts'

/** Replaces the commands below the comment that announces them in a script, a unit or a manifest. Each begins as the first one does. */
export function withSettingCommands(file: string): string {
  const block = /(?<=# The recommended settings.*\n)(.*)ipfs config .*\n(?:\1ipfs config .*\n)*/
  assert.match(file, block)
  return file.replace(block, (_, start: string) => recommendedSettings.map(setting => `${start}${configCommand(setting)}\n`).join(''))
}

export function withSettingsTable(page: string): string {
  const table = /^\| setting \| value \| so that \|(\n\|.*)*/m
  assert.match(page, table)
  const rows = recommendedSettings.map(({ key, value, purpose }) => [`\`${key}\``, `\`${value}\``, purpose])
  return page.replace(table, rowsOf(['setting', 'value', 'so that'], rows))
}

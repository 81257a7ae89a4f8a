/** Routes for what a backup saves beside pins and content, and for what the cluster knows of its backups. */
import { z } from 'zod'
import {
  backupReportJson,
  defaultBackupWithinMs,
  restoredItemJson,
  savedKinds,
  savedPageJson,
  savedStateJson
} from '../../../src/api/backup.ts'
import { list as listOf } from '../../../src/api/json/values.ts'
import { invalid } from '../../../src/errors.ts'
import { parseDuration } from '../../../src/text/codec.ts'
import { sendLines } from '../../http/reply.ts'
import { jsonBody } from '../json-body.ts'
import { lazy } from '../lazy-schema.ts'
import { flag, list, parsed, text } from '../options/kinds.ts'
import { type RestRoute, route } from '../route.ts'

const saveOptions = lazy(() =>
  z.object({
    prefix: text().meta({ description: 'only the tokens and the names under it', absent: 'everything' }),
    keys: flag().meta({ description: 'includes the private keys, not encrypted', absent: '`false`' })
  })
)

const restoreOptions = lazy(() =>
  z.object({
    'dry-run': flag().meta({ description: 'only tells what would happen', absent: '`false`' }),
    removed: flag().meta({ description: 'also brings back what was removed from this cluster', absent: '`false`' }),
    completes: list(kindOf).meta({
      description: 'kinds of which this is the last page: one that the cluster lacks later counts as removed',
      absent: 'none'
    })
  })
)

const expectOptions = lazy(() =>
  z.object({
    within: parsed(given => (given === 'never' ? null : parseDuration(given))).meta({
      description: 'a duration such as `192h`, or `never`',
      absent: '`48h`'
    })
  })
)

const olderPeers = { 409: 'a member has a version without backups' }

export const backupRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/backup/state',
    id: 'save_state',
    right: 'administer',
    summary: 'exports tokens, deny rules, published pinsets and names, in pages',
    query: saveOptions,
    isStrict: true,
    answers: savedPageJson,
    isStream: true,
    answer: ({ api, options: { prefix, keys }, signal }, reply) =>
      sendLines(reply.header('cache-control', 'no-store'), api.saveState({ prefix, withKeys: keys, signal }), savedPageJson.write)
  }),
  route({
    method: 'POST',
    path: '/backup/state',
    id: 'restore_state',
    right: 'administer',
    summary: 'imports one such page, and takes nothing away',
    query: restoreOptions,
    isStrict: true,
    body: { type: 'application/json', description: 'a page of `GET /backup/state`', schema: savedStateJson },
    answers: listOf(restoredItemJson),
    errors: olderPeers,
    async answer({ api, options: { 'dry-run': isTrial, removed: withRemoved, completes }, body, signal }) {
      const json = await jsonBody(body, { bytesMax: 8 << 20, tooLong: 'the body is too long: send one page at a time', isSecret: true })
      return (await api.restoreState(savedStateJson.read(json, 'body'), { isTrial, withRemoved, completes, signal })).map(
        restoredItemJson.write
      )
    }
  }),
  route({
    method: 'POST',
    path: '/backup/report',
    id: 'report_backup',
    right: 'administer',
    summary: 'tells the cluster how a backup has ended',
    isStrict: true,
    body: { type: 'application/json', description: 'the run that has just ended', schema: backupReportJson },
    errors: olderPeers,
    async answer({ api, body, signal }) {
      const json = await jsonBody(body, { bytesMax: 4 << 10, tooLong: 'the body is too long for the report of a backup' })
      await api.reportBackup(backupReportJson.read(json, 'body'), { signal })
    }
  }),
  route({
    method: 'POST',
    path: '/backup/expectation',
    id: 'expect_backups',
    right: 'administer',
    summary: 'sets how long the cluster waits for a backup before it warns',
    query: expectOptions,
    isStrict: true,
    errors: olderPeers,
    answer: ({ api, options: { within = defaultBackupWithinMs }, signal }) => api.expectBackups(within, { signal })
  })
]

function kindOf(given: string): (typeof savedKinds)[number] {
  const kind = savedKinds.find(known => known === given)
  if (kind === undefined) throw invalid(`expected ${savedKinds.join(', ')}`)
  return kind
}

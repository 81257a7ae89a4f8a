/** Routes that export and import the whole pinset. */

import { z } from 'zod'
import { indexHeader } from '../../../src/api/json/fault.ts'
import { importProgressJson } from '../../../src/api/json/import.ts'
import { exportedPinToJson, pinJson } from '../../../src/api/json/pins.ts'
import { pinsOfExport } from '../../../src/pin-files/pin-files.ts'
import { sendLines } from '../../http/reply.ts'
import { afterBody, bodyOf } from '../../http/reverse-proxy.ts'
import { exportOptions } from '../../options/filters.ts'
import { importOptions, importOptionsOf } from '../../options/import-options.ts'
import { type RestRoute, route } from '../route.ts'

export const stateRoutes: readonly RestRoute[] = [
  route({
    method: 'GET',
    path: '/state/export',
    right: 'read',
    id: 'export_state',
    summary: 'exports all pins',
    query: exportOptions,
    answers: pinJson,
    isStream: true,
    headers: { [indexHeader]: 'the number of the last change that the pins contain' },
    answer: async ({ api, options, consistency, signal, reader }, reply) => {
      const { index, pins } = await api.exportState({ consistency, allowsUnconfirmed: options.unconfirmed, signal, reader })
      reply.raw.setHeader(indexHeader, index)
      await sendLines(reply, pins, exportedPinToJson)
    }
  }),
  ...[false, true].map(isTrial =>
    route({
      method: 'POST',
      path: isTrial ? '/state/import/trial' : '/state/import',
      right: 'administer',
      id: isTrial ? 'try_import' : 'import_pins',
      summary: isTrial ? 'tells what an import would change' : 'imports pins',
      query: importOptions,
      body: { type: 'application/json', description: 'pins as `GET /state/export` has them, one on each line', schema: () => z.string() },
      answers: importProgressJson,
      isStream: true,
      errors: { 409: 'fewer peers than `replication-min` can take the pins' },
      answer: ({ api, options, body, signal }, reply) => {
        const { pins, notes } = pinsOfExport(body)
        const steps = api.importPins(pins, { ...importOptionsOf(options), isTrial, signal })
        const held = afterBody(steps, { ...bodyOf(reply.request.raw), isProgress: ({ done }) => !done, bytesOf: () => 0 })
        return sendLines(reply, held, progress =>
          importProgressJson.write({ ...progress, ...(notes.unknownFields && { unknownFields: notes.unknownFields }) })
        )
      }
    })
  )
]

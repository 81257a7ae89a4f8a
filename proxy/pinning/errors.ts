/** Errors in the form of the specification: `reason` is the name of the status, `details` is for people. */
import { STATUS_CODES } from 'node:http'
import type { ErrorForm } from '../http/reply.ts'

export const pinningErrors: ErrorForm = {
  type: 'application/json',
  body: (status, message) => `${JSON.stringify({ error: { reason: reasonOf(status), details: message } })}\n`,
  statuses: {
    // Not 401: the user is known, but may not do this.
    unauthorized: 403,
    // Not 409: these clients take it for a request to pay.
    refused: 422,
    older_peers: 422,
    conflict: 503,
    not_enough_peers: 507
  }
}

/** The name of a status in capitals, such as `NOT_FOUND`. */
function reasonOf(status: number): string {
  return (STATUS_CODES[status] ?? 'ERROR').toUpperCase().replace(/\W+/g, '_')
}

/**
 * The agent and the client of undici, without its other parts (fetch, caches, mocks). This halves the start time of each command and saves 12 MiB of memory
 * in each peer. The imported paths are not documented; the version of undici is pinned, and a missing path is an error at every start.
 */
import type { buildConnector } from 'undici'
import request from 'undici/lib/api/api-request.js'
import connectorOf from 'undici/lib/core/connect.js'
import Agent from 'undici/lib/dispatcher/agent.js'
import Client from 'undici/lib/dispatcher/client.js'
import { closeWhenDead } from './dead-connections.ts'

// undici adds this method when all of it is loaded.
Agent.prototype.request = request

export { Agent, Client }

/** The option `connect` of an agent whose calls have no time limit. They fail if the server vanishes. */
export function watchedConnector(options: buildConnector.BuildOptions): buildConnector.connector {
  const connect = connectorOf(options)
  return (target, onConnected) =>
    connect(target, (...outcome) => {
      if (outcome[1]) closeWhenDead(outcome[1])
      onConnected(...outcome)
    })
}

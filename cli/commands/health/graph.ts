/** `flotilla health graph`: the connections of peers and Kubos as a graph for Graphviz. */

import { type ConnectionGraph, graphJson } from '../../../src/api/json/monitoring.ts'
import { printJson, printLines, visible } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

export const graphCommand = peerCommand({
  command: 'graph',
  describe: 'Print the connections between peers and between their Kubos as a graph for Graphviz',
  builder: parser => parser.example('$0 health graph | dot -Tsvg > graph.svg', 'a picture of the connections'),
  async handler(options, client) {
    const graph = await client.graph()
    if (options.json) printJson(graphJson.write(graph))
    else printLines(drawingOf(graph))
  }
})

/** @see https://graphviz.org/doc/info/lang.html */
export function drawingOf({ names, peerLinks, kuboLinks, kubos }: ConnectionGraph): readonly string[] {
  const peers = Object.keys(names).sort()
  return [
    'graph flotilla {',
    ...peers.map(peer => `  ${quoted(peer)} [shape=box, label=${quoted(names[peer] || peer)}]`),
    ...peers.flatMap(peer => {
      const kubo = kubos[peer]
      if (kubo === undefined) return []
      const label = quoted(`Kubo of ${names[peer] || peer}`)
      return [`  ${quoted(kubo)} [label=${label}]`, `  ${quoted(peer)} -- ${quoted(kubo)} [style=dashed]`]
    }),
    ...linesOf(peerLinks),
    ...linesOf(kuboLinks),
    '}'
  ]
}

/** One line for each connection, which one end or both ends may report. */
function linesOf(links: Readonly<Record<string, readonly string[]>>): readonly string[] {
  const pairs = Object.entries(links).flatMap(([one, others]) => others.map(other => [one, other].sort().map(quoted).join(' -- ')))
  return [...new Set(pairs)].sort().map(pair => `  ${pair}`)
}

function quoted(text: string): string {
  return `"${visible(text).replace(/[\\"]/g, '\\$&')}"`
}

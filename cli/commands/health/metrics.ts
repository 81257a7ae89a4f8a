/** `flotilla health metrics [name]` and `health alerts`: the metrics of the peers, and those that have expired. */

import { alertJson, type Metric, metricJson } from '../../../src/api/json/monitoring.ts'
import { invalid } from '../../../src/errors.ts'
import { nameOf } from '../../../src/text/name-lists.ts'
import { formatUtc, printJson, printLine, printLines, roughly, sizeOrDash, tableOf } from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'

export const metricsCommand = peerCommand({
  command: 'metrics [name]',
  describe: 'Show a metric of every peer; without a name, list the metrics',
  builder: parser =>
    parser
      .positional('name', { type: 'string', describe: 'Name of the metric, such as freespace' })
      .example('$0 health metrics freespace', 'free space of each Kubo'),
  async handler({ name, ...options }, client) {
    if (name === undefined) {
      const names = await client.metricNames()
      if (options.json) printJson(names)
      else printLines(names)
      return
    }
    const metrics = await client.metrics(name)
    // An empty list is correct if no peer reports the metric at the moment, but an unknown name is an error.
    const known = metrics.length === 0 ? await client.metricNames() : [name]
    if (!known.includes(name)) throw invalid(`no metric is called "${name}": expected one of ${known.join(', ')}`)
    if (options.json) for (const metric of metrics) printJson(metricJson.write(metric))
    else if (metrics.length > 0) {
      const { peers } = await client.overview()
      const rows = metrics.map(metric => [
        nameOf(peers, metric.peer),
        roughly(Math.max(0, metric.expireAt - Date.now())),
        shownValue(metric)
      ])
      printLines(tableOf(['PEER', 'EXPIRES IN', 'VALUE'], rows))
    }
  }
})

export const alertsCommand = peerCommand({
  command: 'alerts',
  // The help leaves it out, because `flotilla health` names these peers too. Scripts still call it.
  describe: false,
  async handler(options, client) {
    const alerts = await client.alerts()
    if (options.json) for (const alert of alerts) printJson(alertJson.write(alert))
    else if (alerts.length > 0) {
      const { peers } = await client.overview()
      for (const { peer, name, expireAt } of alerts) printLine(`${nameOf(peers, peer)}  ${name} has expired at ${formatUtc(expireAt)}`)
    }
  }
})

function shownValue({ name, value }: Metric): string {
  return name === 'freespace' && /^\d+$/.test(value) ? sizeOrDash(Number(value)) : value
}

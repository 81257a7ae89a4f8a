/** The reference page of the metrics for Prometheus, printed from their tables: `docs/reference/metrics.md`. */
import { gatewayMetrics } from '../../proxy/metrics/gateway.ts'
import { internalMetrics } from '../../proxy/metrics/internals.ts'
import {
  clientCounters,
  copiedBytesCounter,
  gauges,
  pinCounters,
  problemAges,
  problemGauge,
  publicationGauges
} from '../../proxy/metrics/metrics.ts'
import { alertNameOf, problemCodes, problemTitles } from '../../src/problem-codes.ts'
import { rowsOf } from './table.ts'

export function metricsPage(): string {
  return `${[
    '# Metrics for Prometheus',
    [
      'A peer serves these at `http://127.0.0.1:8888/metrics` once you [turn them on](../monitoring.md#with-prometheus-and-grafana).',
      'Names that begin with `ipfscluster_` are those of ipfs-cluster, so its dashboards work.'
    ].join('\n'),
    '## Gauges',
    rowsOf(
      ['metric', 'unit', 'meaning'],
      [
        ...Object.entries({ ...gauges, ...publicationGauges }),
        ...[problemGauge, problemAges].map(gauge => [gauge.name, gauge] as const)
      ].map(([name, { unit, help }]) => [`\`${name}\``, unit, help])
    ),
    '### Problems',
    [
      'Each problem of `flotilla health` has a `code`, which never changes. The label `severity` is `critical` if you must act, `warning` if the cluster repairs the problem, and `info` if it can wait.',
      `Each code has [an alert](../production/flotilla.rules.yml) named after it, such as \`${alertNameOf('kubo-full')}\`.`
    ].join('\n'),
    rowsOf(
      ['code', 'problem'],
      problemCodes.map(code => [`\`${code}\``, problemTitles[code]])
    ),
    '## Counters',
    rowsOf(
      ['metric', 'unit', 'meaning'],
      [
        ...Object.entries(pinCounters).map(([name, { unit, help }]) => [`\`${name}\``, unit, help]),
        ...Object.entries({ [copiedBytesCounter.name]: copiedBytesCounter, ...clientCounters }).map(([name, metric]) => [
          `\`${name}\``,
          metric.unit,
          meaningOf(metric)
        ])
      ]
    ),
    '## Consensus, process and workers',
    typedRows(internalMetrics),
    '## The gateway',
    'A peer has these if its [gateway](gateway.md) is open.',
    typedRows(gatewayMetrics)
  ].join('\n\n')}\n`
}

function typedRows(metrics: typeof internalMetrics): string {
  return rowsOf(
    ['metric', 'type', 'meaning'],
    Object.entries(metrics).map(([name, metric]) => [`\`${name}\``, metric.kind, meaningOf(metric)])
  )
}

function meaningOf({ help, labels }: { readonly help: string; readonly labels: Readonly<Record<string, string>> }): string {
  return [help, ...Object.entries(labels).map(([label, values]) => `Label \`${label}\`: ${values}`)].join('. ')
}

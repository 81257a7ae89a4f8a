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
      'Set `observations.metrics.enable_stats` to `true`, and a peer serves its metrics at `http://127.0.0.1:8888/metrics`.',
      'The address is [`observations.metrics.prometheus_endpoint`](configuration.md#observationsmetrics).',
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
      `\`${problemGauge.name}\` and \`${problemAges.name}\` identify each problem of \`flotilla health\` by the label \`code\`, which never changes.`,
      'The label `severity` is `critical` if a person has to act, `warning` if the cluster repairs it, and `info` if it can wait.',
      `Each code has [an alert](../production/flotilla.rules.yml) named after it, such as \`${alertNameOf('kubo-full')}\`.`
    ].join('\n'),
    rowsOf(
      ['code', 'problem'],
      problemCodes.map(code => [`\`${code}\``, problemTitles[code]])
    ),
    '## Counters',
    'They begin at 0 when the peer starts.',
    rowsOf(
      ['metric', 'unit', 'labels', 'meaning'],
      [
        ...Object.entries(pinCounters).map(([name, { unit, help }]) => [`\`${name}\``, unit, '', help]),
        ...Object.entries({ [copiedBytesCounter.name]: copiedBytesCounter, ...clientCounters }).map(([name, { unit, help, labels }]) => [
          `\`${name}\``,
          unit,
          labelsOf(labels),
          help
        ])
      ]
    ),
    '## Consensus, process and workers',
    typedRows(internalMetrics),
    '## The gateway',
    'A peer has these if its [gateway](gateway.md) is open. Calls of followers, and requests without the right password, are not counted.',
    typedRows(gatewayMetrics)
  ].join('\n\n')}\n`
}

function typedRows(metrics: typeof internalMetrics): string {
  return rowsOf(
    ['metric', 'type', 'labels', 'meaning'],
    Object.entries(metrics).map(([name, { kind, help, labels }]) => [`\`${name}\``, kind, labelsOf(labels), help])
  )
}

function labelsOf(labels: Readonly<Record<string, string>>): string {
  return Object.entries(labels)
    .map(([label, values]) => `\`${label}\`: ${values}`)
    .join('; ')
}

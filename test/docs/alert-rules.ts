/** The alert rules for Prometheus, printed from the table of problem codes: `docs/production/flotilla.rules.yml`. */
import { isImmediate } from '../../cluster/health/problem.ts'
import { problemAges } from '../../proxy/metrics/metrics.ts'
import { alertNameOf, problemCodes, problemTitles } from '../../src/problem-codes.ts'

export interface AlertTimes {
  /** How long a problem lasts before its alert fires: longer than the restart of a peer. */
  readonly afterSeconds: number
  /** The same for figures that say nothing about their age. */
  readonly forSeconds: number
}

/** Peers see the same problems, so one alert is enough for all that serve them. */
const onAllPeers = 'max without (instance, pod)'
const advice = '"flotilla health" says why, and what to do.'

export function alertRules({ afterSeconds, forSeconds }: AlertTimes = { afterSeconds: 120, forSeconds: 300 }): string {
  const lasting = (selector: string, code?: string) =>
    `${onAllPeers} (${problemAges.name}{${selector}}) ${isImmediate(code) ? '>= 0' : `> ${afterSeconds}`}`
  const ofPeer = (text: string) => `'${text}{{ with $labels.peer }} ({{ . }}){{ end }}'`
  const rules = [
    ...problemCodes.map(code =>
      rule(alertNameOf(code), { expression: lasting(`code="${code}"`, code), summary: ofPeer(problemTitles[code]) })
    ),
    // A newer peer may know problems that this file does not.
    rule('FlotillaProblem', {
      expression: lasting(`code!~"${problemCodes.join('|')}"`),
      summary: ofPeer('There is a problem: {{ $labels.code }}')
    }),
    rule('FlotillaPinsUnreachable', {
      expression: `${onAllPeers} (flotilla_pins_unreachable) > 0`,
      forSeconds,
      severity: 'critical',
      summary: "'{{ $value }} pins have no copy that can be reached'",
      description: 'Start the peers and Kubos that are down.'
    }),
    rule('FlotillaSecretsRefused', {
      expression: 'sum without (instance, pod) (increase(flotilla_refused_secrets_total[10m])) > 100',
      severity: 'warning',
      summary: "'The port {{ $labels.door }} has refused more than 100 passwords or tokens in 10 minutes'",
      description: 'A program has an old secret, or a client is guessing. The log of the peers has the addresses.'
    }),
    rule('FlotillaGatewayBusy', {
      expression: 'increase(flotilla_gateway_refusals_total{reason="busy"}[10m]) > 100',
      severity: 'critical',
      summary: "'The gateway of {{ $labels.instance }} has turned away more than 100 requests in 10 minutes'",
      description: 'All its slots are taken. Put more peers behind its name, or lower api.gateway.client_requests_max.'
    }),
    rule('FlotillaNotMonitored', {
      expression: 'absent(flotilla_problems)',
      forSeconds,
      severity: 'critical',
      summary: 'Prometheus gets no metrics of any peer',
      description: 'All peers are down, or observations.metrics.enable_stats is not set.'
    })
  ]
  return [
    '# Alerts for Prometheus: one for each problem that "flotilla health" knows. Load this file by rule_files in prometheus.yml.',
    '# Problems have a severity: critical if a person has to act, warning if the cluster repairs it, info if it can wait.',
    'groups:',
    '  - name: flotilla',
    '    rules:',
    ...rules,
    ''
  ].join('\n')
}

interface Rule {
  readonly expression: string
  readonly forSeconds?: number
  /** Absent if it is a label of the metric. */
  readonly severity?: string
  readonly summary: string
  readonly description?: string
}

function rule(name: string, { expression, forSeconds, severity, summary, description = advice }: Rule): string {
  return [
    `      - alert: ${name}`,
    `        expr: ${expression}`,
    ...(forSeconds === undefined ? [] : [`        for: ${forSeconds}s`]),
    ...(severity === undefined ? [] : [`        labels: {severity: ${severity}}`]),
    '        annotations:',
    `          summary: ${summary}`,
    `          description: '${description}'`
  ].join('\n')
}

/** The board for Grafana: `docs/production/grafana.json`. It begins with its answer, and has no figure that helps nobody. */
import { problemAges } from '../../proxy/metrics/metrics.ts'

/** Those of the chosen clusters: a job of Prometheus has the peers of one. */
const chosen = 'job=~"$job"'
/** Peers see the same problems and the same pins. */
const onAllPeers = 'max without (instance, pod)'
const ages = `${onAllPeers} (${problemAges.name}{${chosen}})`
const gatewayRate = (labels: string, name: string) => `sum by (${labels}) (rate(flotilla_gateway_${name}{${chosen}}[$__rate_interval]))`

interface Query {
  readonly expression: string
  /** Name of each line, from the labels. */
  readonly legend?: string
}

interface Panel {
  readonly title: string
  readonly description?: string
  readonly kind: 'stat' | 'table' | 'timeseries'
  /** Of 24 columns, and in rows of 30 pixels. */
  readonly size: readonly [width: number, height: number]
  readonly unit?: string
  readonly queries: readonly Query[]
  /** Fields of `fieldConfig.defaults`. */
  readonly look?: object
  readonly options?: object
  readonly transformations?: readonly object[]
}

const calm = [{ color: 'green', value: null }]
const alarmed = (color: string) => ({
  color: { mode: 'thresholds' },
  thresholds: { mode: 'absolute', steps: [...calm, { color, value: 1 }] }
})

const panels: readonly Panel[] = [
  {
    title: 'Action needed',
    kind: 'stat',
    size: [4, 4],
    queries: [{ expression: `count(${onAllPeers} (${problemAges.name}{${chosen}, severity="critical"})) or vector(0)` }],
    look: alarmed('red')
  },
  {
    title: 'Pins that cannot be reached',
    description: 'No copy is in a Kubo that answers.',
    kind: 'stat',
    size: [4, 4],
    queries: [{ expression: `${onAllPeers} (flotilla_pins_unreachable{${chosen}})` }],
    look: alarmed('red')
  },
  {
    title: 'Pins with too few copies',
    description: 'New pins are among them until their copies are complete.',
    kind: 'stat',
    size: [4, 4],
    queries: [{ expression: `${onAllPeers} (flotilla_pins_short{${chosen}})` }],
    look: alarmed('yellow')
  },
  {
    title: 'Pins',
    kind: 'stat',
    size: [4, 4],
    queries: [{ expression: `${onAllPeers} (ipfscluster_pins{${chosen}})` }],
    look: { color: { mode: 'fixed', fixedColor: 'text' } }
  },
  {
    title: 'Room for new content',
    description: 'An estimate, with the default number of copies.',
    kind: 'stat',
    size: [4, 4],
    unit: 'bytes',
    queries: [{ expression: `min without (instance, pod) (flotilla_capacity_fit_bytes{${chosen}})` }],
    look: { color: { mode: 'fixed', fixedColor: 'text' } }
  },
  {
    title: 'Peers that answer Prometheus',
    kind: 'stat',
    size: [4, 4],
    queries: [{ expression: `count without (instance, pod) (ipfscluster_pins{${chosen}})` }],
    look: { color: { mode: 'fixed', fixedColor: 'text' } }
  },
  {
    title: 'Problems now',
    description: '"flotilla health" says why, and what to do.',
    kind: 'table',
    size: [24, 7],
    unit: 's',
    queries: [{ expression: `sort_desc(${ages})` }],
    // The table is also empty if Prometheus reaches no peer.
    look: { noValue: 'No peer reports a problem' },
    transformations: [
      {
        id: 'organize',
        options: {
          excludeByName: { Time: true, job: true },
          indexByName: { severity: 0, peer: 1, code: 2, Value: 3 },
          renameByName: { severity: 'Severity', peer: 'Peer', code: 'Problem', Value: 'For' }
        }
      }
    ]
  },
  {
    title: 'Problems over time',
    kind: 'timeseries',
    size: [24, 7],
    queries: [{ expression: `max by (code) (flotilla_problems{${chosen}})`, legend: '{{code}}' }],
    look: { decimals: 0, min: 0, custom: { drawStyle: 'bars', fillOpacity: 80, lineWidth: 0, stacking: { mode: 'normal', group: 'A' } } },
    // Kinds that did not occur.
    options: { tooltip: { mode: 'multi', sort: 'desc', hideZeros: true } }
  },
  {
    title: 'Copies on their way',
    description: 'Pins that wait for a Kubo, that it is fetching, and that have failed.',
    kind: 'timeseries',
    size: [12, 8],
    queries: [
      { expression: `sum without (instance, pod) (ipfscluster_pins_pin_queued{${chosen}})`, legend: 'waiting' },
      { expression: `sum without (instance, pod) (ipfscluster_pins_pinning{${chosen}})`, legend: 'fetching' },
      { expression: `sum without (instance, pod) (ipfscluster_pins_pin_error{${chosen}})`, legend: 'failed' }
    ],
    look: { min: 0 }
  },
  {
    title: 'Copies on each peer',
    kind: 'timeseries',
    size: [12, 8],
    queries: [{ expression: `ipfscluster_pins_ipfs_pins{${chosen}}`, legend: '{{instance}}' }],
    look: { min: 0 }
  },
  {
    title: 'Free space of each Kubo',
    kind: 'timeseries',
    size: [12, 8],
    unit: 'bytes',
    queries: [{ expression: `ipfscluster_informer_disk{${chosen}}`, legend: '{{instance}}' }],
    look: { min: 0 }
  },
  {
    title: 'Calls for pins',
    description: 'What the peers have asked of their Kubos.',
    kind: 'timeseries',
    size: [12, 8],
    unit: 'cpm',
    queries: [
      { expression: `60 * sum without (instance, pod) (rate(ipfscluster_pins_pin_add{${chosen}}[$__rate_interval]))`, legend: 'all' },
      {
        expression: `60 * sum without (instance, pod) (rate(ipfscluster_pins_pin_add_errors{${chosen}}[$__rate_interval]))`,
        legend: 'failed'
      }
    ],
    look: { min: 0 }
  },
  {
    title: 'Requests to the gateways',
    kind: 'timeseries',
    size: [8, 8],
    unit: 'reqps',
    queries: [
      { expression: gatewayRate('status', 'requests_total'), legend: '{{status}}' },
      { expression: gatewayRate('reason', 'refusals_total'), legend: 'refused: {{reason}}' }
    ],
    look: { min: 0, noValue: 'No peer has a gateway' }
  },
  {
    title: 'Content served',
    description: 'From the own Kubo, from another holder, or fetched by a Kubo that then stores one more copy.',
    kind: 'timeseries',
    size: [8, 8],
    unit: 'Bps',
    queries: [{ expression: gatewayRate('source', 'sent_bytes_total'), legend: '{{source}}' }],
    look: { min: 0 }
  },
  {
    title: 'Time to the first byte',
    description: '95th percentile.',
    kind: 'timeseries',
    size: [8, 8],
    unit: 's',
    queries: [{ expression: `histogram_quantile(0.95, ${gatewayRate('le, source', 'first_byte_seconds_bucket')})`, legend: '{{source}}' }],
    look: { min: 0 }
  }
]

/** All queries, as they are sent to Prometheus. */
export function boardQueries(job: string): readonly string[] {
  return panels.flatMap(({ queries }) =>
    queries.map(({ expression }) => expression.replaceAll('$job', job).replaceAll('$__rate_interval', '1m'))
  )
}

/** @see https://grafana.com/docs/grafana/latest/dashboards/build-dashboards/view-dashboard-json-model/ */
export function grafanaBoard(): string {
  const datasource = { type: 'prometheus', uid: '$datasource' }
  let [x, y] = [0, 0]
  let rowHeight = 0
  const placed = panels.map(({ title, description, kind, size: [w, h], unit = 'none', queries, look, options, transformations }, at) => {
    if (x + w > 24) [x, y] = [0, y + rowHeight]
    const gridPos = { x, y, w, h }
    x += w
    rowHeight = h
    return {
      id: at + 1,
      type: kind,
      title,
      ...(description && { description }),
      datasource,
      gridPos,
      fieldConfig: { defaults: { unit, ...look }, overrides: [] },
      ...(options && { options }),
      ...(transformations && { transformations }),
      targets: queries.map(({ expression, legend }, index) => ({
        refId: String.fromCharCode(65 + index),
        datasource,
        expr: expression,
        ...(legend && { legendFormat: legend }),
        // What is true now needs one value, and a table one row for each series.
        ...(kind === 'timeseries' ? { range: true } : { instant: true, range: false }),
        ...(kind === 'table' && { format: 'table' })
      }))
    }
  })
  const board = {
    uid: 'flotilla',
    title: 'flotilla',
    tags: ['ipfs'],
    schemaVersion: 39,
    editable: true,
    graphTooltip: 1,
    refresh: '30s',
    time: { from: 'now-6h', to: 'now' },
    templating: {
      list: [
        { name: 'datasource', label: 'Prometheus', type: 'datasource', query: 'prometheus' },
        {
          name: 'job',
          label: 'Cluster',
          type: 'query',
          datasource,
          query: { query: 'label_values(flotilla_problems, job)', refId: 'jobs' },
          refresh: 2,
          includeAll: true,
          multi: true,
          current: { text: ['All'], value: ['$__all'] }
        }
      ]
    },
    panels: placed
  }
  return `${JSON.stringify(board, null, 1)}\n`
}

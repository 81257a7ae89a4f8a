/** The metrics of the gateway. They exist only on peers that have one. */
import { Counter, Gauge, Histogram, type Registry } from '@prometheus-io/client'

const sources = ['own', 'holder', 'fetched', 'cache'] as const
const statuses = ['2xx', '3xx', '4xx', '5xx', 'none'] as const
const refusalReasons = ['client_requests', 'client_rate', 'busy', 'denied'] as const
const cutOffReasons = ['source', 'stalled', 'share'] as const

const source = '`own` Kubo, that of another `holder`, `fetched` by a Kubo that is no holder, or the memory `cache`'

/** The reference page is printed from this table. */
export const gatewayMetrics = {
  flotilla_gateway_requests_total: {
    kind: 'counter',
    help: 'Requests to the gateway and its router that have ended',
    labels: {
      status: '`2xx` to `5xx`, or `none` if the client left before',
      source: `${source}; \`none\` if the peer itself answered`
    }
  },
  flotilla_gateway_sent_bytes_total: {
    kind: 'counter',
    help: 'Bytes of content, also of running downloads',
    labels: { source: 'as above' }
  },
  flotilla_gateway_first_byte_seconds: {
    kind: 'histogram',
    help: 'Time until Kubo sends the response headers, including the wait for a slot',
    labels: { source: 'as above' }
  },
  flotilla_gateway_open_requests: { kind: 'gauge', help: 'Requests that have a slot', labels: {} },
  flotilla_gateway_waiting_requests: { kind: 'gauge', help: 'Requests that wait for a slot, or for the limit of their client', labels: {} },
  flotilla_gateway_cache_bytes: { kind: 'gauge', help: 'Memory of cached responses, at most `api.gateway.cache_bytes`', labels: {} },
  flotilla_gateway_resumes_total: { kind: 'counter', help: 'Times that a download was resumed after its source had failed', labels: {} },
  flotilla_gateway_refusals_total: {
    kind: 'counter',
    help: 'Requests that were refused by a limit or a deny rule',
    labels: { reason: '`client_requests` or `client_rate` (429), `busy` (503), `denied` (410)' }
  },
  flotilla_gateway_cut_off_total: {
    kind: 'counter',
    help: 'Responses that the gateway ended early',
    labels: { reason: 'no `source` could continue; or others waited, and the reader had `stalled`, or had more than its `share`' }
  }
} as const

/** A response of a Kubo. Its figures grow while it is read. */
interface Download {
  readonly source: (typeof sources)[number]
  readonly bytes: number
  readonly resumes: number
  readonly errored: Error | null
}

interface RequestMeter {
  onAnswer(download: Download): void
  /** @param status `undefined` if no response was sent */
  end(status: number | undefined): void
}

interface SlotCounts {
  readonly open: number
  readonly waiting: number
}

export class GatewayMetrics {
  readonly #requests: Counter<'status' | 'source'>
  readonly #bytes: Counter<'source'>
  readonly #firstByte: Histogram<'source'>
  readonly #resumes: Counter
  readonly #refusals: Counter<'reason'>
  readonly #cutOff: Counter<'reason'>
  readonly #open: Gauge
  readonly #waiting: Gauge
  readonly #cacheBytes: Gauge
  /** What has been counted of each running download. */
  readonly #counted = new Map<Download, Pick<Download, 'bytes' | 'resumes'>>()
  #slots: SlotCounts = { open: 0, waiting: 0 }
  #cache: { readonly bytes: number } = { bytes: 0 }

  constructor(registry: Registry) {
    const described = (name: keyof typeof gatewayMetrics) => {
      const { help, labels } = gatewayMetrics[name]
      return { name, help, labelNames: Object.keys(labels), registers: [registry] }
    }
    this.#requests = new Counter(described('flotilla_gateway_requests_total'))
    this.#bytes = new Counter(described('flotilla_gateway_sent_bytes_total'))
    this.#firstByte = new Histogram({ ...described('flotilla_gateway_first_byte_seconds'), buckets: [0.005, 0.025, 0.1, 0.5, 2, 10, 30] })
    this.#open = new Gauge(described('flotilla_gateway_open_requests'))
    this.#waiting = new Gauge(described('flotilla_gateway_waiting_requests'))
    this.#cacheBytes = new Gauge(described('flotilla_gateway_cache_bytes'))
    this.#resumes = new Counter(described('flotilla_gateway_resumes_total'))
    this.#refusals = new Counter(described('flotilla_gateway_refusals_total'))
    this.#cutOff = new Counter(described('flotilla_gateway_cut_off_total'))
    // Prometheus's `increase` misses the first events of a series that did not exist before.
    for (const source of sources) {
      this.#bytes.inc({ source }, 0)
      this.#firstByte.zero({ source })
    }
    for (const source of [...sources, 'none']) for (const status of statuses) this.#requests.inc({ status, source }, 0)
    for (const reason of refusalReasons) this.#refusals.inc({ reason }, 0)
    for (const reason of cutOffReasons) this.#cutOff.inc({ reason }, 0)
  }

  watchSlots(slots: SlotCounts): void {
    this.#slots = slots
  }

  watchCache(cache: { readonly bytes: number }): void {
    this.#cache = cache
  }

  beginRequest(): RequestMeter {
    const startMs = performance.now()
    let running: Download | undefined
    return {
      onAnswer: download => {
        running = download
        this.#counted.set(download, { bytes: 0, resumes: 0 })
        this.#firstByte.observe({ source: download.source }, (performance.now() - startMs) / 1_000)
      },
      end: status => {
        this.#requests.inc({ status: status === undefined ? 'none' : `${Math.floor(status / 100)}xx`, source: running?.source ?? 'none' })
        if (status === 410 && running === undefined) this.countRefusal('denied')
        if (running === undefined) return
        this.#countProgress(running)
        this.#counted.delete(running)
        if (running.errored !== null) this.countCutOff('source')
      }
    }
  }

  countRefusal(reason: (typeof refusalReasons)[number]): void {
    this.#refusals.inc({ reason })
  }

  countCutOff(reason: (typeof cutOffReasons)[number]): void {
    this.#cutOff.inc({ reason })
  }

  /** Call before the metrics are read. */
  refresh(): void {
    this.#open.set(this.#slots.open)
    this.#waiting.set(this.#slots.waiting)
    this.#cacheBytes.set(this.#cache.bytes)
    for (const download of this.#counted.keys()) this.#countProgress(download)
  }

  #countProgress(download: Download): void {
    const { source, bytes, resumes } = download
    const before = this.#counted.get(download) ?? download
    this.#bytes.inc({ source }, bytes - before.bytes)
    this.#resumes.inc(resumes - before.resumes)
    this.#counted.set(download, { bytes, resumes })
  }
}

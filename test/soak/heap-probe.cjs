// Preloaded into each peer. After a full garbage collection, the size of the heap is what is still in use; it is written next to the peer's folder.
const { writeFileSync } = require('node:fs')
const { constants } = require('node:perf_hooks')
const { getHeapStatistics } = require('node:v8')

new PerformanceObserver(list => {
  if (list.getEntries().some(({ detail }) => detail.kind === constants.NODE_PERFORMANCE_GC_MAJOR))
    writeFileSync(`${process.env.FLOTILLA_PATH}.heap-${process.pid}`, String(getHeapStatistics().used_heap_size))
}).observe({ type: 'gc' })

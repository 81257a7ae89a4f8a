/**
 * `--lag` loads this into every process. In a daemon it delays commit notices and reports, so that a test which lacks a barrier fails on
 * a fast machine too. It wraps two classes while they are loaded, from the sources or from the bundle, so the product has no setting for it.
 * It is JavaScript, because stripping types would slow down the start of every command.
 */
import nodeModule from 'node:module'

const lagMs = 200

/** Code that is appended to the module which declares the class. */
const wrappers = {
  // A peer whose client waits for an entry still gets its notice at once. The client thus has its answer while the other peers lag.
  CommitNotices: `class extends CommitNotices {
    #awaited = new Map()
    #send
    constructor(parts) {
      super(parts)
      this.#send = parts.send
    }
    await(peer, index) {
      this.#awaited.set(peer, index)
    }
    delayCommits(messages) {
      return messages.filter(message => {
        const isDelayed = message.type === 'commit' && !this.#awaited.has(message.to)
        if (isDelayed) setTimeout(this.#send, ${lagMs}, [message]).unref()
        if (message.commit >= this.#awaited.get(message.to)) this.#awaited.delete(message.to)
        return !isDelayed
      })
    }
  }`,
  // The receiver delays a report, so that the last one of a stopping peer is not lost.
  ReportSender: `class extends ReportSender {
    constructor(parts, settings) {
      super({ ...parts, onReport: (...received) => setTimeout(parts.onReport, ${lagMs}, ...received).unref() }, settings)
    }
  }`
}

if (process.argv.includes('daemon')) {
  const checkout = new URL('../..', import.meta.url).href
  nodeModule.registerHooks({
    load(url, context, nextLoad) {
      const loaded = nextLoad(url, context)
      if (!url.startsWith(`${checkout}dist/`) && !url.startsWith(`${checkout}cluster/`)) return loaded
      let source = String(loaded.source)
      for (const [name, wrapper] of Object.entries(wrappers))
        if (new RegExp(`\\bclass ${name}\\b|\\b${name}\\s*=\\s*class\\b`).test(source)) source += `\n${name} = ${wrapper}`
      return { ...loaded, source }
    }
  })
}

/** The interface between a page and the application shell. */
import type { Child } from './dom.ts'

export interface Page {
  /** Renders the current state. The shell patches the DOM to match. */
  draw(): Child
  /** Takes the whole width, and scrolls by itself. */
  readonly isWide?: boolean
  /** What dropped files are for, if they are not to be pinned. */
  readonly drop?: { readonly text: string; take(transfer: DataTransfer): Promise<void> }
  /** Stops timers and subscriptions when another page is opened. */
  end?(): void
}

/** Runs `work` now and at intervals while the tab is visible, never concurrently. @returns a function that stops it */
export function poll(ms: number, work: () => Promise<void>): () => void {
  let isRunning = false
  const run = async () => {
    if (isRunning || document.hidden) return
    isRunning = true
    // A failure is retried at the next interval.
    await work().catch(() => {})
    isRunning = false
  }
  void run()
  const timer = setInterval(run, ms)
  return () => clearInterval(timer)
}

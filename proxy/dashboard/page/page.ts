/** The interface between a page and the application shell. */
import type { Child } from './dom.ts'

export interface Page {
  /** Renders the current state. The shell patches the DOM to match. */
  draw(): Child
  /** Takes the whole width, and scrolls by itself. */
  readonly isWide?: boolean
  /** What dropped files are for, if they are not to be pinned. */
  readonly drop?: { readonly text: string; take(transfer: DataTransfer): Promise<void> }
  /** Stops timers and observers when another page is opened. The store ends the page's queries. */
  end?(): void
}

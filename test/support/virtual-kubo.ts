/** `FakeKubo` without sockets, for virtual time: it answers in place of undici's dispatcher, so the real client runs. */
import type { Dispatcher } from 'undici'
import { FakeKubo } from './fake-kubo.ts'
import { dispatcherReply, type Reply } from './kubo-model/reply.ts'

export class VirtualKubo extends FakeKubo {
  /** As a real Kubo, which reports progress twice a second. */
  override lineIntervalMs = 500
  readonly #open = new Set<Reply>()
  #isUp = true

  override get api(): string {
    return '/dns4/kubo.invalid/tcp/5001'
  }

  override async start(): Promise<void> {
    this.#isUp = true
  }

  override async stop(): Promise<void> {
    this.#isUp = false
    for (const reply of this.#open) reply.destroy()
  }

  /** A request takes a millisecond to arrive. */
  dispatch(path: string, handler: Dispatcher.DispatchHandler): void {
    const reply = dispatcherReply(handler)
    setTimeout(() => {
      if (!this.#isUp || reply.closed.aborted) return reply.destroy()
      this.#open.add(reply)
      void this.answer(path, reply).finally(() => this.#open.delete(reply))
    }, 1)
  }
}

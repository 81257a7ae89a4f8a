/** The signals that end a command. */

/**
 * A shell sends SIGHUP to its jobs when its terminal closes. `nohup` has them ignore it, but Node.js resets that at its start. What is left
 * of `nohup` is that it has taken the output off the terminal, and such a command has no reason to end with it.
 */
export function outlivesTerminal(): boolean {
  return !process.stdout.isTTY && !process.stderr.isTTY
}

/** For a command that cleans up before it ends. */
export function stopSignals(): readonly NodeJS.Signals[] {
  return outlivesTerminal() ? ['SIGINT', 'SIGTERM'] : ['SIGINT', 'SIGTERM', 'SIGHUP']
}

/** Calls `stop` for the first signal of each kind, until the result is disposed. A second one ends the process. */
export function onStopSignal(stop: (name: NodeJS.Signals) => void): Disposable {
  const listening = new DisposableStack()
  for (const name of stopSignals()) listening.adopt(process.once(name, stop), () => process.off(name, stop))
  return listening
}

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

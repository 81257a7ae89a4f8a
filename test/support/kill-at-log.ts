/** For `node --import`: a daemon gets SIGKILL as it logs the message in `KILL_AT_LOG`. A signal from the test could come too late. */
import { subscribe } from 'node:diagnostics_channel'

subscribe('tracing:pino_asJson:start', call => {
  const [, message] = (call as { readonly arguments: IArguments }).arguments
  if (message === process.env.KILL_AT_LOG) process.kill(process.pid, 'SIGKILL')
})

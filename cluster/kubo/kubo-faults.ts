/**
 * Tells the faults of one Kubo, which another Kubo would not have, from those of the content. Kubo's errors differ only in their text, and
 * the text is also all that records and older peers keep of them.
 */

/** Begins the error of a pin that this peer has stopped because it does not fit on the disk. */
export const diskFullPrefix = 'the disk of its Kubo has '

/** Ends the error of a fetch for which no block has arrived in time. */
export const notProvided = 'no reachable node seems to have the content'

const writeErrors = /(no space left on device|disk quota exceeded|read-only file system|\b(write|sync) \S+ input\/output error)$/

/** Whether `API.Authorizations` has refused a call. */
export function isLoginRefusal(error: string): boolean {
  return error.startsWith('Kubo RPC Access Denied')
}

/** Whether the error of one pin shows that its Kubo can make no other pin either. */
export function failsEveryPin(error: string): boolean {
  return writeErrors.test(error) || isLoginRefusal(error)
}

/** Whether a write to the journal of Kubo's LevelDB has failed. Every later write then fails too, until Kubo is restarted. */
export function isDatabaseFailure(error: string): boolean {
  return writeErrors.test(error) && /\d+\.log: /.test(error)
}

/** Whether a pin has failed because of the Kubo that tried it. */
export function isFaultOfKubo(error: string): boolean {
  return error.startsWith(diskFullPrefix) || failsEveryPin(error)
}

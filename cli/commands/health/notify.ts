/** `flotilla health --notify`: sends a test notification to the webhook in this machine's configuration. No peer has to run. */
import { invalid, messageOf, peerUnreachable } from '../../../src/errors.ts'
import { configFileOf, loadConfig } from '../../config/file.ts'
import { Webhook } from '../../daemon/webhook.ts'
import { localPeer } from '../../folder/installed-folder.ts'
import { printJson, printLine } from '../../output.ts'

/** @throws ClusterError `invalid` if there is no address; `peer_unreachable` if the message did not arrive */
export async function sendTest({ json }: { readonly json: boolean }): Promise<void> {
  const { folder, variables } = await localPeer()
  const file = configFileOf(folder)
  const { config } = await loadConfig(file, variables)
  const { notifyUrl } = config.flotilla
  if (notifyUrl === null) {
    throw invalid(
      `no webhook is configured: set flotilla.notify_url in ${file}, or the variable CLUSTER_FLOTILLA_NOTIFYURL here and for the peer`
    )
  }
  await new Webhook(notifyUrl).try().catch(error => {
    throw peerUnreachable(`the receiver of flotilla.notify_url ${messageOf(error)}`)
  })
  if (json) printJson({ arrived: true })
  else printLine('The receiver has taken a test message.')
}

/** `pin/verify`. Kubo checks all its recursive pins, and only the lines of the lasting ones are passed on. */
import { parseCid } from '../../../src/text/codec.ts'
import type { Call } from './call.ts'
import { cidText } from './cid-text.ts'
import { goJson, xmlText } from './command-answer.ts'
import type { CommandContext } from './context.ts'
import { isLastingPin } from './indirect-pins.ts'

/** A line of Kubo's answer. It has either `Cid` or `Err`. */
interface Verdict {
  readonly Cid?: string | undefined
  readonly Err?: string | undefined
  readonly Ok?: boolean | undefined
  readonly BadNodes?: readonly { readonly Cid: string; readonly Err: string }[] | undefined
}

export async function pinVerify(context: CommandContext): Promise<void> {
  const { call, kubo, answer, signal } = context
  const query = { verbose: String(call.flag('verbose', false)), quiet: String(call.flag('quiet', false)) }
  for await (const line of kubo.lines('pin/verify', query, signal)) {
    const verdict = line as Verdict
    if (verdict.Cid === undefined || (await isLastingPin(context, parseCid(verdict.Cid))))
      await answer.write(verdictText(inBase(verdict, call), call))
  }
  answer.end()
}

function inBase({ Cid, Err, Ok, BadNodes }: Verdict, { cidBase }: Call): Verdict {
  const shown = (cid: string): string => cidText(parseCid(cid), cidBase)
  return { Cid: Cid && shown(Cid), Err, Ok, BadNodes: BadNodes?.map(node => ({ ...node, Cid: shown(node.Cid) })) }
}

function verdictText(verdict: Verdict, call: Call): string {
  const { Cid = '', Err = '', Ok = false, BadNodes = [] } = verdict
  switch (call.format) {
    case 'json':
      return goJson(verdict)
    case 'xml': {
      const nodes = BadNodes.map(node => `<BadNodes><Cid>${node.Cid}</Cid><Err>${xmlText(node.Err)}</Err></BadNodes>`)
      return `<PinVerifyRes><Cid>${Cid}</Cid><Err>${xmlText(Err)}</Err><Ok>${Ok}</Ok>${nodes.join('')}</PinVerifyRes>`
    }
    case 'text':
      if (call.flag('quiet', false)) return `${Cid}\n`
      if (Err !== '') return `error: ${Err}\n`
      return Ok ? `${Cid} ok\n` : `${Cid} broken\n${BadNodes.map(node => `  ${node.Cid}: ${node.Err}\n`).join('')}`
  }
}

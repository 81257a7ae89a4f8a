/** `flotilla peers balance`: shows the plan of a balance, starts it and follows it; or stops it. */
import { setTimeout as sleep } from 'node:timers/promises'
import { type BalancePlan, balancePlanJson, evenShare } from '../../../src/api/balance.ts'
import { balanceStatusJson } from '../../../src/api/json/balance-status.ts'
import type { FlotillaClient } from '../../../src/client/node-client.ts'
import { invalid, isFault } from '../../../src/errors.ts'
import { counted } from '../../../src/text/counted.ts'
import type { BalancedPeer, BalanceStatus, Transfer } from '../../../src/types.ts'
import { canAsk, confirm, yesOption } from '../../confirm.ts'
import {
  estimateTexts,
  Failed,
  formatUtc,
  noteLine,
  Progress,
  printJson,
  printLine,
  printLines,
  sizeOrDash,
  tableOf
} from '../../output.ts'
import { peerCommand } from '../../peer-command.ts'
import { describeBalance } from '../health/transfers.ts'

const pollMs = 1_000
/** A log gets a line of progress this often. */
const loggedProgressMs = 300_000
/** Calls in a row that may fail, as while the peer restarts. */
const failuresMax = 60
/** A peer that stores this share of the bytes of the one with the most may already have most pins. */
const mostBytesShare = 0.9

export const balanceCommand = peerCommand({
  command: 'balance',
  describe: 'Move copies from full peers to empty ones, until all disks are equally full',
  builder: parser =>
    parser
      .option('dry-run', { type: 'boolean', default: false, describe: 'Show the plan or the running balance, and change nothing' })
      .option('yes', yesOption)
      .option('wait', { type: 'boolean', default: true, describe: 'Show progress until it is done; --no-wait returns at once' })
      .option('include-older', {
        type: 'boolean',
        default: false,
        describe: 'Also move imported and older pins, which may have been placed by hand'
      })
      .option('stop', { type: 'boolean', default: false, describe: 'Stop the running balance; completed moves stay' })
      .example('$0 peers balance', 'after a peer with an empty disk has joined'),
  async handler({ 'dry-run': isDryRun, yes, wait, 'include-older': includesOlder, stop, ...options }, client) {
    if (stop && isDryRun) throw invalid('--stop has no dry run: leave out one of the two')
    if (stop) await client.stopBalance()
    let status = await client.balance()
    if (status === null || (!stop && status.endedAt !== null)) {
      status = await planAndStart(client, { isDryRun, yes, includesOlder, json: options.json })
      if (status === null) return
    }
    if (wait && !isDryRun) {
      if (!stop && !options.json) noteLine('If you close this command, the balance continues. "flotilla peers balance --stop" stops it.')
      status = await followed(client, status)
    }
    if (options.json) printJson(balanceStatusJson.write(status))
    else printStatus(status, status.endedAt === null ? (await client.overview()).moves : undefined)
    if (status.state === 'interrupted') throw new Failed()
  }
})

interface StartOptions {
  readonly isDryRun: boolean
  readonly yes: boolean
  readonly includesOlder: boolean
  readonly json: boolean
}

/** @returns `null` if it has only shown a plan */
async function planAndStart(client: FlotillaClient, { isDryRun, yes, includesOlder, json }: StartOptions): Promise<BalanceStatus | null> {
  const print = (plan: BalancePlan) => (json ? printJson(balancePlanJson.write(plan)) : printLines(planLines(plan)))
  const plan = await planned(client, includesOlder)
  const isOnlyPlan = isDryRun || (plan.copies === 0 && !plan.isEstimate)
  if (isOnlyPlan || !json) print(plan)
  if (isOnlyPlan) return null
  if (!yes && (json || !canAsk())) throw invalid('nothing was moved: add --yes to start, or --dry-run for the plan alone')
  if (!yes) await confirm('Start?')
  try {
    return await client.startBalance({ includesOlder })
  } catch (error) {
    // New pins or a garbage collection may have evened out the disks since the plan.
    const latest = isFault(error, 'refused') ? await planned(client, includesOlder) : undefined
    if (!latest?.isEven) throw error
    print(latest)
    return null
  }
}

async function planned(client: FlotillaClient, includesOlder: boolean): Promise<BalancePlan> {
  using line = new Progress()
  line.show('Checking all pins…')
  return await client.planBalance({ includesOlder })
}

async function followed(client: FlotillaClient, first: BalanceStatus): Promise<BalanceStatus> {
  using lines = new Progress({ logMs: loggedProgressMs })
  let status = first
  let moves: Transfer | undefined
  for (let failures = 0; status.endedAt === null;) {
    const progress = [describeBalance(status), progressOf(status, moves)]
    lines.showLines(progress, [progress.join(' ')])
    await sleep(pollMs)
    try {
      const overview = await client.overview()
      moves = overview.moves
      status = overview.balance ?? (await client.balance()) ?? status
      failures = 0
    } catch (error) {
      const isPassing = (['peer_unreachable', 'not_ready', 'no_leader'] as const).some(code => isFault(error, code))
      if (!isPassing || ++failures === failuresMax) throw error
    }
  }
  return status
}

/** `1.2 GB of 4.0 GB, 48.0 MB/s, about 1m left` */
function progressOf({ bytes, bytesMax }: BalanceStatus, moves: Transfer | undefined): string {
  return [`${sizeOrDash(bytes)} of ${sizeOrDash(Math.max(bytes, bytesMax))}`, ...estimateTexts(moves ?? {})].join(', ')
}

function planLines({ isEven, peers, leftOut, unmoved, copies, bytes, bytesMax, isEstimate, movesSince }: BalancePlan): readonly string[] {
  const amount = `${copies === 1 ? '1 copy' : `${copies} copies`} with ${sizeOrDash(bytes)}`
  const stay = (count: number, why: string) => count > 0 && `${counted(count, 'pin')} ${count === 1 ? 'stays' : 'stay'}: ${why}.`
  const lines = [
    isEven
      ? leftOut.length > 0
        ? 'Nothing can move between the disks that take part.'
        : 'The disks are even: nothing has to move.'
      : isEstimate && copies > 0
        ? `About ${amount} will move, by a sample of the pins. The surplus of the full peers is ${sizeOrDash(bytesMax)}.`
        : copies === 0
          ? `The disks are not even, but no pin${isEstimate ? ' of a sample' : ''} may move or fits.`
          : `${amount} will move.`,
    ...leftOut.map(({ peer, peerName, reason }) => `${peerName || peer} takes no part: it ${reason}.`),
    stay(unmoved.everywhere, 'on every peer'),
    stay(unmoved.byHand, 'placed by hand'),
    stay(unmoved.older, `made before ${formatUtc(movesSince ?? 0)}, and perhaps placed by hand. --include-older moves these too`),
    stay(unmoved.other, 'short of copies, sharded, or with a holder that is down or drained'),
    copies > 0 && unmoved.everywhere === 0 && largePeerLine(peers),
    copies > 0 && 'Content that was unpinned counts as in use: if there is much of it, run "flotilla ipfs gc" first.',
    copies === 0 && garbageLine(peers)
  ]
  return [...peerTable(peers, 'AFTER'), '', ...lines.filter(line => line !== false)]
}

/**
 * A balance aims at one share for all disks, but a peer takes at most one copy of a pin. So a disk that is much larger than the others may
 * stay below that share. The others then all stay above it, and only the next balance, which leaves that disk out, moves copies between them.
 */
function largePeerLine(peers: readonly BalancedPeer[]): string | false {
  const shareOf = ({ afterBytes, capacityBytes }: BalancedPeer): number => afterBytes / capacityBytes
  const [emptiest, ...others] = peers.toSorted((one, other) => shareOf(one) - shareOf(other))
  const shares = others.map(shareOf)
  if (emptiest === undefined || Math.max(...shares) - Math.min(...shares) <= evenShare) return false
  if (others.some(({ afterBytes }) => emptiest.afterBytes < mostBytesShare * afterBytes)) return false
  return `${emptiest.peerName || emptiest.peer} has room, but takes only one copy of each pin. A second balance evens out the others.`
}

function printStatus(status: BalanceStatus, moves: Transfer | undefined): void {
  const { peers, endedAt } = status
  printLines([...peerTable(peers, endedAt === null ? 'NOW' : 'AFTER'), ''])
  printLine(describeBalance(status))
  if (endedAt === null) printLine(progressOf(status, moves))
  const garbage = endedAt !== null && garbageLine(peers)
  if (garbage) printLine(garbage)
}

function garbageLine(peers: readonly BalancedPeer[]): string | false {
  const bytes = peers.reduce((sum, { garbageBytes }) => sum + garbageBytes, 0)
  return (
    bytes > 0 &&
    `The Kubos keep up to ${sizeOrDash(bytes)} of moved copies until a garbage collection: "flotilla ipfs gc" frees that space.`
  )
}

function peerTable(peers: readonly BalancedPeer[], afterHead: string): readonly string[] {
  const rows = peers.map(({ peer, peerName, capacityBytes, beforeBytes, afterBytes, gains, losses }) => {
    const use = (bytes: number) => `${Math.round((100 * bytes) / capacityBytes)} % (${sizeOrDash(bytes)})`
    return [peerName || peer, sizeOrDash(capacityBytes), use(beforeBytes), use(afterBytes), gains, losses]
  })
  return tableOf(['PEER', 'DISK', 'BEFORE', afterHead, 'GETS', 'GIVES'], rows)
}

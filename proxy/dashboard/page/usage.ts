/** What a customer uses of their limits: in the list of tokens, and on their own first page. */
import type { CallerRights, TokenAllowance } from '../../../src/api/customers.ts'
import { formatBytes, formatCount, formatDateTime, fraction, plural, sanitize } from '../../../src/status/format.ts'
import { section } from './components.ts'
import { type Child, h } from './dom.ts'

type Usage = Partial<TokenAllowance>

export function isAtLimit({ pins, pinsMax, bytes, bytesMax }: Usage): boolean {
  return isReached(pins, pinsMax) || isReached(bytes, bytesMax)
}

/** @param pinsHref the list of the customer's pins */
export function usageMeters(usage: Usage, pinsHref: string): Child {
  const { pins, pinsMax, bytes, bytesMax, unsizedPins } = usage
  if (typeof pins !== 'number') return 'unknown'
  const pinsText = typeof pinsMax === 'number' ? `${formatCount(pins)} of ${plural(pinsMax, 'pin')}` : plural(pins, 'pin')
  const used = typeof bytes === 'number' ? `${unsizedPins ? 'at least ' : ''}${formatBytes(bytes)}` : 'size unknown'
  return h(
    'div.usage',
    h('div', h('a', { href: pinsHref }, pinsText), meter(pins, pinsMax)),
    h(
      'div',
      typeof bytesMax === 'number' ? `${used} of ${formatBytes(bytesMax)}` : used,
      meter(bytes, bytesMax),
      !!unsizedPins && h('small', `the size of ${plural(unsizedPins, 'pin')} is not known yet`)
    )
  )
}

/** A customer's own limits. Nothing if the peer does not report them. */
export function allowanceSection(caller: CallerRights | undefined): Child {
  if (typeof caller?.pins !== 'number' || caller.prefix === '') return null
  const { name, prefix, copiesMax, expireAt, pinsMax, bytesMax } = caller
  const hasLimits = typeof pinsMax === 'number' || typeof bytesMax === 'number'
  const entries = [
    ['Token', h('bdi', sanitize(name, 100))],
    ['Names', ['begin with ', h('code', sanitize(prefix, 100))]],
    ['Copies', typeof copiesMax === 'number' ? `at most ${formatCount(copiesMax)} of each pin` : 'no limit'],
    ['Expires', typeof expireAt === 'number' ? formatDateTime(expireAt) : 'never']
  ] as const
  const note = isAtLimit(caller)
    ? h('small.alarm', 'A limit is reached, so new pins are refused')
    : !hasLimits && h('small', 'No limit on pins or size')
  const details = entries.map(([key, value]) => [h('dt', key), h('dd', value)])
  return h(
    'div.columns.allowance',
    section('Your usage', note, usageMeters(caller, '#/pins')),
    section('Your access', null, h('dl.details', details))
  )
}

function isReached(used: number | null | undefined, max: number | null | undefined): boolean {
  return typeof used === 'number' && typeof max === 'number' && used >= max
}

function meter(used: number | null | undefined, max: number | null | undefined): Child {
  if (typeof used !== 'number' || typeof max !== 'number') return null
  return h(isReached(used, max) ? 'span.meter.low' : 'span.meter', { '--level': `${Math.ceil(100 * fraction(used, max))}%` })
}

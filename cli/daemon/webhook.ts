/**
 * Posts notifications about problems to `flotilla.notify_url`. Any part of that URL may be a secret, so errors quote none of it. Redirects
 * are not followed, because they could take the message and the login to another host.
 */
import type { Response } from 'undici'
import { type Notice, type NoticedProblem, type NoticeReceiver, NoticeRefusedError } from '../../src/api/notice.ts'
import { isFault } from '../../src/errors.ts'
import { alertNameOf, severities } from '../../src/problem-codes.ts'
import { type Abortable, deadline } from '../../src/runtime/lifetime.ts'
import type { Secret } from '../../src/secret.ts'
import { formatTime } from '../../src/text/time.ts'
import { HttpClient, ProxiedError } from '../http-client.ts'
import { formatUtc, roughly, visible } from '../output.ts'
import { ownVersion } from '../own-version.ts'

const answerMs = 10_000
const lineLengthMax = 380
/** Limits for the whole text: Discord accepts 2,000 characters, and ntfy 4,096 bytes. */
const textMax = { length: 2_000, bytes: 4_000 }
/** Statuses that may be caused by a message's content or size. 403 comes from web application firewalls. */
const refusals = [400, 403, 413, 422, 500]
const lateMs = 120_000
/** Alertmanager resolves an alert after some minutes unless it has a later end time. An alert must stay active if the cluster goes silent. */
const alertMsMax = 30 * 86_400_000

export class Webhook implements NoticeReceiver {
  readonly #url: URL
  readonly #headers: Readonly<Record<string, string>>

  /** @param address already validated by the configuration */
  constructor(address: Secret<string>) {
    const url = new URL(address.reveal())
    const login = `${decodeURIComponent(url.username)}:${decodeURIComponent(url.password)}`
    this.#headers = {
      'Content-Type': 'application/json',
      'User-Agent': `flotilla/${ownVersion()}`,
      ...(login !== ':' && { Authorization: `Basic ${Buffer.from(login).toString('base64')}` })
    }
    // fetch refuses a URL with a login, and its error would show the password.
    url.username = url.password = ''
    this.#url = url
  }

  /** @throws Error with a reason that completes "the receiver …" */
  async send(notice: Notice, options: Abortable): Promise<void> {
    await this.#post(this.#isAlertmanager ? alertsOf(notice) : messageOf(notice), options)
  }

  /** Sends a test message. @throws as {@link send} */
  async try(): Promise<void> {
    const text = 'This is a test: messages of flotilla arrive here.'
    await this.#post(
      this.#isAlertmanager ? [{ labels: { alertname: 'FlotillaTest' }, annotations: { summary: text } }] : { text, problems: [] }
    )
  }

  get needsRepeats(): boolean {
    return this.#isAlertmanager
  }

  get #isAlertmanager(): boolean {
    return /\/api\/v2\/alerts\/?$/.test(this.#url.pathname)
  }

  async #post(body: unknown, { signal }: Abortable = {}): Promise<void> {
    const limit = deadline(answerMs, signal)
    await using http = new HttpClient()
    let answer: Response
    try {
      answer = await http.fetch(this.#url, {
        method: 'POST',
        headers: this.#headers,
        body: JSON.stringify(body),
        redirect: 'manual',
        signal: limit
      })
    } catch (error) {
      signal?.throwIfAborted()
      throw new Error(limit.aborted ? `has not answered within ${answerMs / 1_000} s` : `cannot be reached${detailOf(error)}`)
    }
    // The body is not needed, and may never end.
    answer.body?.cancel().catch(() => {})
    if (answer.ok) return
    if (refusals.includes(answer.status)) throw new NoticeRefusedError(`answers with status ${answer.status}`)
    const isElsewhere = answer.status >= 300 && answer.status < 400
    throw new Error(`answers with status ${answer.status}${isElsewhere ? ', which sends to another address: that is not followed' : ''}`)
  }
}

/** Of an error of the network only the code is shown, because its message contains the host name. */
function detailOf(error: unknown): string {
  if (isFault(error, 'invalid')) return `, because ${error.message}`
  if (error instanceof ProxiedError) return ` through the proxy in ${error.variable}${error.code && ` (${error.code})`}`
  const { code } = ((error as Error).cause ?? {}) as NodeJS.ErrnoException
  return typeof code === 'string' ? ` (${code})` : ''
}

/** For Slack, Mattermost and others that show `text`, and for programs. */
function messageOf({ clusterId, peerName, problems, undeliveredSince }: Notice) {
  // Short delivery delays are not mentioned.
  const isLate = undeliveredSince !== undefined && (problems.length === 0 || Date.now() - undeliveredSince > lateMs)
  const late = isLate ? [`Messages arrive again. None had arrived since ${formatUtc(undeliveredSince)}.`] : []
  return {
    text: textOf([...late, ...problems.map(lineOf)]),
    cluster: clusterId,
    peer: peerName,
    problems: problems.map(({ since, until, ...problem }) => ({
      ...problem,
      since: formatTime(since),
      ...(until !== undefined && { until: formatTime(until) })
    }))
  }
}

const beginnings = { act: 'Please act', mending: 'Being repaired', later: 'Can wait' } as const

function lineOf({ status, code, urgency = 'act', text, help, since, until = since }: NoticedProblem): string {
  if (status === 'ends') return `Over after ${roughly(Math.max(0, until - since))}: ${text}`
  // Failed pins are retried, but that does not help if no node has their content.
  const beginning = code === 'pins-failed' ? 'Please check' : beginnings[urgency]
  return `${beginning}: ${[text, ...help.map(({ text }) => text)].join(' ')}`
}

/** Each line gets an equal share of the limits. What a short line does not use goes to the later ones. */
function textOf(lines: readonly string[]): string {
  let text = ''
  for (const [at, line] of lines.entries()) {
    if (at > 0) text += '\n'
    const share = (left: number) => Math.floor(left / (lines.length - at)) - 1
    const length = Math.min(lineLengthMax, share(textMax.length - text.length))
    text += shortened(safe(line), { length, bytes: share(textMax.bytes - Buffer.byteLength(text)) })
  }
  return text
}

function shortened(line: string, max: typeof textMax): string {
  const fits = (text: string) => text.length <= max.length && Buffer.byteLength(text) <= max.bytes
  if (fits(line)) return line
  let start = ''
  for (const character of line) {
    if (!fits(`${start}${character}…`)) break
    start += character
  }
  return `${start}…`
}

/** Names of pins and peers are untrusted. In chat services, `<!channel>` and `@all` would notify everybody. */
function safe(line: string): string {
  return visible(line).replaceAll('<', '‹').replaceAll('>', '›').replaceAll('@', '@\u2060')
}

/** For Alertmanager's `POST /api/v2/alerts`. Labels identify an alert, so its end must repeat them; if the severity changes, the old alert is ended. */
function alertsOf({ clusterId, problems }: Notice) {
  return problems.map(({ id, code, urgency, since, until, text, help }) => ({
    labels: { alertname: alertNameOf(code), cluster: clusterId, problem: id, ...(urgency && { severity: severities[urgency] }) },
    annotations: { summary: text, description: help.map(({ text }) => text).join(' ') },
    startsAt: new Date(since).toISOString(),
    // The two times may be from the clocks of two peers, and an end before the beginning is refused.
    endsAt: new Date(Math.max(since, until ?? Date.now() + alertMsMax)).toISOString()
  }))
}

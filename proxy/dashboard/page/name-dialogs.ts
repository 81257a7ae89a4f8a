/** Changes a name: rolls it back, edits its settings, removes or restores it, or lets it track another one. */
import { defaultTrackedBytes, keepMax, type Name, type NameVersion, parseDomain } from '../../../src/api/names.ts'
import { invalid } from '../../../src/errors.ts'
import { formatDateTime, plural, sanitize } from '../../../src/status/format.ts'
import { isPath } from '../../../src/text/codec.ts'
import { typedTarget } from '../../../src/text/typed-cid.ts'
import { asSentence, formDialog, labelledField, toast, tryChange } from './components.ts'
import { h } from './dom.ts'
import { live, may } from './live.ts'

export function nameHref(label: string): string {
  return `#/names?${new URLSearchParams({ name: label })}`
}

export function rollBackDialog({ label, current }: Name, { number, createdAt, message }: NameVersion, verb: string): void {
  const switchTo = (to: number) => live.client.rollBackName(label, { to })
  const submit = async (box: HTMLDialogElement) => {
    await switchTo(number)
    box.close()
    toast(`Version ${number} of ${label} is live.`, current === null ? undefined : () => void tryChange(() => switchTo(current)))
  }
  const content = [
    h('p', `Visitors get the version of ${formatDateTime(createdAt)}`, message === '' ? '.' : [': ', h('bdi', sanitize(message))]),
    h('p.muted', 'The other versions stay pinned. Other IPFS nodes follow when their cached record has expired.')
  ]
  formDialog(`${verb} to version ${number}`, { content, command: 'flotilla name rollback', submitLabel: verb, submit })
}

export function settingsDialog({ label, keep, domains, versions }: Name): void {
  const kept = Object.assign(h('input', { type: 'number', min: 1, required: true, value: keep }), { max: keepMax })
  const hosts = h('input', { type: 'text', spellcheck: 'false', placeholder: 'books.example', value: domains.join(' ') })
  const effect = h('small', { role: 'status' })
  kept.oninput = () => {
    const dropped = versions.length - Math.max(1, kept.valueAsNumber)
    effect.textContent = dropped > 0 ? `${plural(dropped, 'version goes', 'versions go')} into the trash.` : ''
  }
  const submit = async (box: HTMLDialogElement) => {
    const wanted = hosts.value
      .split(/[\s,]+/)
      .filter(Boolean)
      .map(parseDomain)
    // Only what was edited, so that it undoes nobody else's change.
    await live.client.changeName(label, {
      keep: kept.valueAsNumber === keep ? undefined : kept.valueAsNumber,
      domains: wanted.filter(domain => !domains.includes(domain)),
      withoutDomains: domains.filter(domain => !wanted.includes(domain))
    })
    box.close()
  }
  const content = [
    h('div', labelledField('Versions that stay pinned', kept), effect),
    may('administer')
      ? h(
          'div',
          labelledField('Domains, separated by spaces', hosts),
          h('small', 'Each needs an address record that leads to the gateway.')
        )
      : h('p.muted', 'An administrator can bind a domain to this name.')
  ]
  formDialog(`Settings of ${sanitize(label, 60)}`, { content, command: 'flotilla name edit', submitLabel: 'Save', submit })
}

export function removeDialog({ label, id, versions }: Name): void {
  const submit = async () => {
    const { isRestorable } = await live.client.removeName(label)
    location.hash = '#/names'
    toast(`${label} is removed.`, isRestorable ? () => restoreName(label) : undefined)
  }
  const content = [
    h('p', `It is no longer served, and ${plural(versions.length, 'version goes', 'versions go')} into the trash.`),
    id !== null && h('p.muted', 'Its key is kept, so a new deploy under this label gets the same IPNS name.')
  ]
  formDialog(`Remove ${sanitize(label, 60)}`, { content, command: 'flotilla name rm', submitLabel: 'Remove', kind: 'danger', submit })
}

export function restoreName(label: string): void {
  void tryChange(async () => {
    const { warnings } = await live.client.restoreName(label)
    location.hash = nameHref(label)
    toast([`${label} is restored.`, ...warnings.map(asSentence)].join(' '), undefined, { isLasting: warnings.length > 0 })
  })
}

export function trackDialog(): void {
  const input = (placeholder: string) => h('input', { type: 'text', required: true, spellcheck: 'false', placeholder })
  const [source, label] = [input('/ipns/k51… or docs.example'), input('mirror')]
  const gigabytes = h('input', { type: 'number', min: 0.001, step: 'any', placeholder: String(defaultTrackedBytes / 1e9) })
  const submit = async () => {
    const text = source.value.trim()
    const path = typedTarget(/[/:]/.test(text) ? text : `/ipns/${text}`)
    if (!isPath(path)) throw invalid('a CID never changes: expected an IPNS name or a domain with a DNSLink')
    const bytesMax = gigabytes.value === '' ? undefined : Math.round(gigabytes.valueAsNumber * 1e9)
    location.hash = nameHref((await live.client.trackName(label.value.trim(), path, { bytesMax })).label)
  }
  const content = [
    h('p.muted', 'The cluster pins each new version, and serves the old one until the new one is whole.'),
    labelledField('IPNS name, or domain with a DNSLink', source),
    h('div.fields.equal', labelledField('Label', label), labelledField('Size of a version in GB, at most', gigabytes))
  ]
  formDialog('Track a name', { content, command: 'flotilla name track', submitLabel: 'Track', submit })
}

/** The command palette (Ctrl+K): opens a page, finds pins or runs an action by a part of its name. */

import { sanitize } from '../../../src/status/format.ts'
import { addDialog } from './add-pins.ts'
import { openDialog } from './components.ts'
import { h } from './dom.ts'
import { invite } from './invitations.ts'
import { live, may } from './live.ts'
import { changePeer } from './peer-change.ts'
import { signOut } from './sign-in.ts'

interface Entry {
  readonly text: string
  readonly kind: string
  readonly run: () => void
}

const matchesMax = 9

export function openPalette(pages: readonly (readonly [path: string, text: string])[]): void {
  const canChange = live.readOnlyReason === ''
  const entries: readonly Entry[] = [
    ...pages.map(([path, text]) => ({ text, kind: 'page', run: () => void (location.hash = `#${path}`) })),
    ...(may('pin') && canChange ? [{ text: 'Add files or a CID', kind: 'a', run: () => addDialog() }] : []),
    ...(may('administer') && canChange ? [{ text: 'Invite a peer', kind: '', run: invite }] : []),
    ...(may('administer') && canChange
      ? live.members.map(member => ({ text: `Change ${sanitize(member.name, 60)}`, kind: 'peer', run: () => changePeer(member) }))
      : []),
    ...(live.isSignedIn ? [{ text: 'Sign out', kind: '', run: signOut }] : [])
  ]
  let matches = entries
  let selected = 0
  const build = (box: HTMLDialogElement) => {
    const items = h('ul', { role: 'listbox', id: 'choices', 'aria-label': 'Choices' })
    const run = (index: number) => {
      box.close()
      matches[index]?.run()
    }
    const draw = () => {
      const options = matches.slice(0, matchesMax).map(({ text, kind }, index) => {
        const props = { role: 'option', id: `choice-${index}`, 'aria-selected': String(index === selected), onclick: () => run(index) }
        return h('li', props, text, h('small', kind))
      })
      items.replaceChildren(...options)
      input.setAttribute('aria-activedescendant', `choice-${selected}`)
    }
    const input: HTMLInputElement = h('input', {
      role: 'combobox',
      'aria-expanded': 'true',
      'aria-controls': 'choices',
      'aria-label': 'Go to',
      autocomplete: 'off',
      placeholder: 'Search pages, peers, pins and actions',
      oninput: () => {
        const wanted = input.value.toLowerCase()
        const find = {
          text: `Find pins with “${sanitize(input.value, 60)}”`,
          kind: 'pins',
          run: () => void (location.hash = `#/pins?q=${encodeURIComponent(input.value)}`)
        }
        matches = [
          ...entries.filter(({ text }) => text.toLowerCase().includes(wanted)).slice(0, matchesMax - 1),
          ...(wanted === '' ? [] : [find])
        ]
        selected = 0
        draw()
      },
      onkeydown: event => {
        if (event.key === 'Enter') {
          event.preventDefault()
          return run(selected)
        }
        const step = { ArrowDown: 1, ArrowUp: -1 }[event.key]
        if (step === undefined) return
        event.preventDefault()
        selected = Math.max(0, Math.min(Math.min(matchesMax, matches.length) - 1, selected + step))
        draw()
      }
    })
    draw()
    return [input, items]
  }
  openDialog('Go to', build, 'palette')
}

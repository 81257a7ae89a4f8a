/** The sign-in form, and the end of a login. That loads the page anew, which alone makes sure that nothing of the user remains in it. */
import { plural } from '../../../src/status/format.ts'
import { confirmDialog, pageHeader, toast } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'
import { store } from './store.ts'
import { failedUploads, unfinishedUploads } from './uploads.ts'

/** The address at which the new page learns why the login has ended, and how many uploads did not complete. */
const endPattern = /^#(signed-out|refused)=(\d+)$/

let isLeaving = false

export function signInPage(): Child {
  const label = 'Token, or user:password'
  const purpose = { type: 'password', 'aria-label': label, placeholder: label, autocomplete: 'current-password' }
  const input = h('input', { ...purpose, size: 36, required: true, autofocus: true })
  const enter = (event: Event) => {
    event.preventDefault()
    live.signIn(input.value.trim())
  }
  const text = live.isSignedIn ? 'Wrong or expired password or token.' : 'This cluster requires a login. Ask an administrator for a token.'
  return [
    pageHeader('Sign in', text),
    h('form.toolbar', { 'data-memo': `sign-in ${live.isSignedIn}`, onsubmit: enter }, input, h('button.primary', 'Sign in'))
  ]
}

export function signOut(): void {
  const uploads = unfinishedUploads()
  if (uploads === 0) leave('signed-out')
  else confirmDialog('Sign out?', `That stops ${plural(uploads, 'unfinished upload')}.`, 'Stop and sign out', () => leave('signed-out'))
}

/** Call it once, before the first request. */
export function watchLogin(): void {
  live.onLoginEnd = () => leave('refused')
  addEventListener('beforeunload', event => !isLeaving && unfinishedUploads() > 0 && event.preventDefault())
  // The Back button can bring a page back from memory, with a login that has ended since.
  addEventListener('pageshow', ({ persisted }) => persisted && leaveFor(location.href))
  const [, cause, uploads] = endPattern.exec(location.hash) ?? []
  if (cause === undefined) return
  // After a failover this is another origin, where the tab may have an earlier login.
  live.forgetLogin()
  history.replaceState(null, '', '#/')
  const stopped = Number(uploads) > 0 ? ` ${plural(Number(uploads), 'upload')} did not complete.` : ''
  if (cause === 'refused') toast(`The cluster no longer accepts your login.${stopped}`, undefined, { isLasting: true })
}

function leave(cause: 'signed-out' | 'refused'): void {
  live.forgetLogin()
  // The address of a page may name a pin or a search of the user. If the page's own peer is down, another one has to send the new page.
  leaveFor(new URL(`#${cause}=${unfinishedUploads() + failedUploads()}`, live.failoverOrigin ?? location.href).href)
}

function leaveFor(address: string): void {
  isLeaving = true
  store.onChange = () => {}
  store.mayRead = () => false
  // Loading may take long.
  document.body.replaceChildren()
  document.title = 'flotilla'
  if (new URL(address).origin !== location.origin) return location.replace(address)
  history.replaceState(null, '', address)
  location.reload()
}

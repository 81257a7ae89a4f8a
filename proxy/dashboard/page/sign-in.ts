/** The sign-in form, for a cluster that requires a password or a token. */
import { pageHeader } from './components.ts'
import { type Child, h } from './dom.ts'
import { live } from './live.ts'

export function signInPage(): Child {
  const label = 'Token, or user:password'
  const purpose = { type: 'password', 'aria-label': label, placeholder: label, autocomplete: 'current-password' }
  const input = h('input', { ...purpose, size: 36, required: true, autofocus: true })
  const enter = (event: Event) => {
    event.preventDefault()
    void live.signIn(input.value.trim())
  }
  const text = live.isRefused ? 'Wrong or expired password or token.' : 'This cluster requires a login. Ask an administrator for a token.'
  return [
    pageHeader('Sign in', text),
    h('form.toolbar', { 'data-memo': `sign-in ${live.isRefused}`, onsubmit: enter }, input, h('button.primary', 'Sign in'))
  ]
}

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assetKindOf } from '../../../proxy/gateway/asset-names.ts'
import { pathOf } from '../../../src/sites/paths.ts'

const isHashed = (path: string) => assetKindOf(pathOf(path)) === 'hashed'

test('the names that bundlers write are hashed', () => {
  const paths = `assets/chunks/framework.Diwrgtda.js assets/style.BhX5jokk.css assets/index.md.CHUODZxX.lean.js assets/index-DEj605Dn.js
    assets/icons-DCmgc-ay.ttf _astro/hero.DlKDY3ml_Z1MqY6c.webp _next/static/chunks/app/page-0e5c1f8a9b2d4c67.js
    _next/static/media/e4af272ccee01ff0-s.p.woff2 _app/immutable/chunks/Dabcdefg.js assets/javascripts/bundle.f55a23d4.min.js
    static/js/453.3f9a1c2e.chunk.js.map static/media/logo.6ce24c58023cc2f8fd88fe9d219db6c6.svg`
  assert.deepEqual(
    paths.split(/\s+/).filter(path => !isHashed(path)),
    []
  )
})

test('words, dates, versions and ids are not, in any folder', () => {
  const names = `report-20240101.pdf my-component.js app-settings.js app-20240101.js app-20240101b2.js app-01feb2024.css app.1704067200.js
    Roboto-SemiBold.woff2 Helvetica-BdCnItal.otf app-DarkMode.css app-MyNavBar.js lib-OAuth2UI.js app-BtnNavV2.js logo-1024x768.png
    photo-DSC_0042.jpg house-facade01.jpg jquery-3.7.1.min.js 3f9a1c2e-1b2c-4d5e-8f9a-0b1c2d3e4f5a.png data.3f9a1c2e.json page.3f9a1c2e.html`
  const paths = names.split(/\s+/).flatMap(name => [name, `assets/${name}`, `assets/chunks/${name}`])
  const others = ['avatars/user-3f9a1c2e.png', '_nuxt/builds/latest.json', '_next/static/chunks/polyfills.js', '_astro/tailwind.css']
  assert.deepEqual([...paths, ...others].filter(isHashed), [])
})

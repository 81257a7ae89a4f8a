/** Creates and patches DOM nodes. Every string becomes a text node or an attribute, never markup. */

export type Child = Node | string | number | false | null | undefined | readonly Child[]

type Value = string | number | boolean | null | undefined
type Listeners = { readonly [K in keyof HTMLElementEventMap as `on${K}`]?: ((event: HTMLElementEventMap[K]) => void) | undefined }
type GlobalAttribute = 'class' | 'hidden' | 'href' | 'id' | 'rel' | 'role' | 'scope' | 'spellcheck' | 'tabindex' | 'target' | 'title'
type InputState = 'autofocus' | 'checked' | 'disabled' | 'required' | 'selected' | 'value'
type InputAttribute = 'autocomplete' | 'list' | 'min' | 'multiple' | 'name' | 'placeholder' | 'size' | 'step' | 'type' | 'webkitdirectory'
type SvgAttribute = 'd' | 'text-anchor' | 'viewBox' | 'x' | 'x1' | 'x2' | 'y' | 'y1' | 'y2'
type Attribute = GlobalAttribute | InputState | InputAttribute | SvgAttribute
type Attributes = { readonly [K in Attribute]?: Value } & { readonly [K in `${'aria' | 'data' | '-'}-${string}`]: Value }
/** Attributes, listeners such as `onclick`, and CSS variables such as `--level`. */
type Props = Listeners & Attributes
/** Optional props, followed by the children. */
type Content = readonly [first?: Props | Child, ...children: Child[]]

/** Creates an element. @param tag a tag name with classes, as in a CSS selector: `div.toolbar` */
export function h<K extends keyof HTMLElementTagNameMap>(tag: K | `${K}.${string}`, ...content: Content): HTMLElementTagNameMap[K] {
  const [name = '', ...classes] = tag.split('.')
  return populate(document.createElement(name as K), classes, content)
}

/** As {@link h}, for SVG elements. */
export function svg(tag: string, ...content: Content): SVGElement {
  const [name = '', ...classes] = tag.split('.')
  return populate(document.createElementNS('http://www.w3.org/2000/svg', name) as SVGElement, classes, content)
}

function isProps(value: Props | Child): value is Props {
  return typeof value === 'object' && value !== null && !Array.isArray(value) && !(value instanceof Node)
}

function populate<E extends HTMLElement | SVGElement>(node: E, classes: readonly string[], [first, ...children]: Content): E {
  if (classes.length > 0) node.setAttribute('class', classes.join(' '))
  const listenerNames: string[] = []
  for (const [key, value] of Object.entries(isProps(first) ? first : {})) {
    if (value === undefined || value === null || value === false) continue
    if (typeof value === 'function') {
      // Discards the result: returning `false` would cancel the default action, such as ticking a checkbox.
      Reflect.set(node, key, (event: never) => void value(event))
      listenerNames.push(key)
    } else if (key.startsWith('--')) node.style.setProperty(key, String(value))
    else node.setAttribute(key, value === true ? '' : String(value))
  }
  if (listenerNames.length > 0) listeners.set(node, listenerNames)
  node.append(...nodesOf(isProps(first) ? children : [first, children]))
  return node
}

/** Names of the listeners of a node. */
const listeners = new WeakMap<Node, readonly string[]>()

export function nodesOf(child: Child): readonly Node[] {
  if (child === undefined || child === null || child === false) return []
  if (child instanceof Node) return [child]
  return typeof child === 'object' ? child.flatMap(nodesOf) : [document.createTextNode(String(child))]
}

/**
 * Patches the children of `parent` to match `fresh`, reusing existing nodes so that they keep their focus, selection and scroll position.
 * Nodes are matched by `data-key`, or else in order. A node with `data-memo` is left untouched until that value changes.
 */
export function update(parent: Element, fresh: Child): void {
  const old = [...parent.childNodes]
  const keyed = new Map(old.map(node => [keyOf(node), node]))
  const unkeyed = old.filter(node => keyOf(node) === null)
  const next = nodesOf(fresh).map(wanted => {
    const key = keyOf(wanted)
    const before = key === null ? unkeyed.shift() : keyed.get(key)
    if (before === undefined || !canPatch(before, wanted)) return wanted
    if (before !== wanted) patch(before, wanted)
    return before
  })
  const kept = new Set<Node>(next)
  for (const node of old) if (!kept.has(node)) node.remove()
  for (const [at, node] of next.entries()) if (parent.childNodes[at] !== node) parent.insertBefore(node, parent.childNodes[at] ?? null)
}

function keyOf(node: Node): string | null {
  return node instanceof Element ? node.getAttribute('data-key') : null
}

function canPatch(old: Node, wanted: Node): boolean {
  return old.nodeName === wanted.nodeName && (!(old instanceof Element) || memoOf(old) === memoOf(wanted as Element))
}

function memoOf(node: Element): string | null {
  return node.getAttribute('data-memo')
}

/** Makes `old` look like `wanted`, which must be a node of the same kind. */
export function patch(old: Node, wanted: Node): void {
  if (!(old instanceof Element)) {
    if (old.nodeValue !== wanted.nodeValue) old.nodeValue = wanted.nodeValue
    return
  }
  const [before, after] = [old as HTMLElement, wanted as HTMLElement]
  if (memoOf(before) !== null) return
  for (const { name } of [...before.attributes]) if (name !== 'style' && !after.hasAttribute(name)) before.removeAttribute(name)
  for (const { name, value } of after.attributes)
    if (name !== 'style' && before.getAttribute(name) !== value) before.setAttribute(name, value)
  // The Content-Security-Policy forbids the `style` attribute, but allows this property.
  if (before.style.cssText !== after.style.cssText) before.style.cssText = after.style.cssText
  // After a click, the attribute no longer sets the state.
  if (before instanceof HTMLInputElement && before.type === 'checkbox') before.checked = after.hasAttribute('checked')
  const listenerNames = listeners.get(after) ?? []
  for (const name of listeners.get(before) ?? []) if (!listenerNames.includes(name)) Reflect.set(before, name, null)
  for (const name of listenerNames) Reflect.set(before, name, Reflect.get(after, name))
  listeners.set(before, listenerNames)
  update(before, [...after.childNodes])
}

/**
 * Changes single values in the text of a JSON object. Order, spaces and the notation of numbers stay as they are.
 *
 * Uses the syntax tree of jsonc-parser and not its `modify`, which changes the first of two equal names, while `JSON.parse` reads the last.
 */
import { type Node, parseTree } from 'jsonc-parser'

/**
 * @param text a valid JSON object
 * @param path names from the outer object to the inner one; missing objects are added
 * @param value `undefined` removes the name, and objects that become empty
 */
export function withJsonValue(text: string, path: readonly string[], value: unknown): string {
  const root = parseTree(text)
  if (root?.type !== 'object') throw new Error('the text is no JSON object')
  return changed(text, root, path, value)
}

function changed(text: string, object: Node, [name = '', ...inner]: readonly string[], value: unknown): string {
  const properties = object.children ?? []
  const property = properties.findLast(({ children }) => children?.[0]?.value === name)
  const present = property?.children?.[1]
  const isRemoved = value === undefined && property !== undefined && isOnly(present, inner)
  if (isRemoved) return without(text, object, property)
  if (inner.length > 0 && present?.type === 'object') return changed(text, present, inner, value)
  if (value === undefined) return text
  const json = JSON.stringify(inner.reduceRight((value, name) => ({ [name]: value }), value))
  if (present !== undefined) return text.slice(0, present.offset) + json + text.slice(endOf(present))
  const last = properties.at(-1)
  const added = `${JSON.stringify(name)}: ${json}`
  if (last === undefined) return text.slice(0, object.offset + 1) + added + text.slice(endOf(object) - 1)
  const space = /\s*$/.exec(text.slice(0, last.offset))?.[0] ?? ''
  return `${text.slice(0, endOf(last))},${space}${added}${text.slice(endOf(last))}`
}

/** Whether the node is, or contains only, the value at `path`. */
function isOnly(node: Node | undefined, [name, ...inner]: readonly string[]): boolean {
  if (name === undefined) return true
  if (node?.type !== 'object' || node.children?.length !== 1) return false
  const [key, value] = node.children[0]?.children ?? []
  return key?.value === name && isOnly(value, inner)
}

function without(text: string, object: Node, property: Node): string {
  const properties = object.children ?? []
  const at = properties.indexOf(property)
  const [before, after] = [properties[at - 1], properties[at + 1]]
  if (before !== undefined) return text.slice(0, endOf(before)) + text.slice(endOf(property))
  if (after !== undefined) return text.slice(0, property.offset) + text.slice(after.offset)
  return text.slice(0, object.offset + 1) + text.slice(endOf(object) - 1)
}

function endOf({ offset, length }: Node): number {
  return offset + length
}

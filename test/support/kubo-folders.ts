/** Folders in a real Kubo. */

export type Files = Readonly<Record<string, string | Buffer<ArrayBuffer>>>

/** Adds a folder without a pin. @returns its CID, version 1 */
export async function addFolder(rpc: string, files: Files): Promise<string> {
  const form = new FormData()
  for (const [name, content] of Object.entries(files)) form.append('file', new Blob([content]), encodeURIComponent(name))
  const answer = await fetch(`${rpc}/api/v0/add?pin=false&cid-version=1&wrap-with-directory=true`, { method: 'POST', body: form })
  const lines = (await answer.text()).trim().split('\n')
  return (JSON.parse(lines.at(-1) ?? '') as { Hash: string }).Hash
}

/** Sizes for people. They count in powers of 1000, as disks, quotas and Kubo's `StorageMax` do, so `10GB` is shown as it was typed. */

const units = ['B', 'kB', 'MB', 'GB', 'TB', 'PB']

/** `12.3 GB` */
export function formatSize(bytes: number): string {
  const { value, unit } = scaledSize(bytes)
  return `${unit === 'B' ? value : value.toFixed(1)} ${unit}`
}

/** A size in the largest unit of which it has at least one. */
export function scaledSize(bytes: number): { readonly value: number; readonly unit: string } {
  const power = Math.min(units.length - 1, Math.floor(Math.log10(Math.max(1, bytes)) / 3))
  return { value: bytes / 1_000 ** power, unit: units[power] ?? '' }
}

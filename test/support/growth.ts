/**
 * Measures how the time of some work grows with its input. Times are compared within one run, because absolute times depend on the machine.
 */

/**
 * @param work takes an input of the given size
 * @returns the time for one input of `factor` times the size, divided by the time for `factor` inputs of the size: about 1 if the time is
 *   linear, about `factor` if it is quadratic. The lowest result of several rounds; one that is far from `enough` ends the measurement.
 */
export async function excessOf(
  work: (size: number) => Promise<void> | void,
  { small, factor, enough }: { readonly small: number; readonly factor: number; readonly enough: number }
): Promise<number> {
  const timed = async (size: number, count: number) => {
    const start = process.cpuUsage()
    for (let done = 0; done < count; done++) await work(size)
    const { user, system } = process.cpuUsage(start)
    return Math.max(1, user + system)
  }
  await timed(small, 1)
  const [long, short] = [await timed(small * factor, 1), await timed(small, factor)]
  if (long < (enough / 2) * short) return long / short
  if (long > 2 * enough * short && long > 100_000) {
    // One measurement may contain the collection of a heap that earlier tests have filled.
    const again = (await timed(small * factor, 1)) / short
    if (again > 2 * enough) return Math.min(again, long / short)
  }
  // Repeated, because times below a few milliseconds are inaccurate.
  const repeated = Math.max(1, Math.ceil(1_000 / (await timed(small, factor))))
  let least = Number.POSITIVE_INFINITY
  for (let round = 0; round < 6 && (round < 2 || least > enough); round++) {
    const many = await timed(small, factor * repeated)
    least = Math.min(least, (await timed(small * factor, repeated)) / many)
  }
  return least
}

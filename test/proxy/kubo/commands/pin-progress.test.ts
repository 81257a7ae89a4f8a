import { test } from 'node:test'
import { PinProgressLines } from '../../../../proxy/kubo/commands/pin-progress.ts'
import { until } from '../../../support/until.ts'

test('a line that cannot be written ends neither the process nor the lines behind it', async () => {
  let lines = 0
  using _progress = new PinProgressLines(async () => {
    // The test runner reports rejections that nobody handles.
    if (++lines === 1) throw new Error('the client has left')
  })
  await until('another line', () => lines > 1)
})

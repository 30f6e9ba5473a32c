import t from 'tap'
import { transferText } from '../../src/cli/commands/volume/transfers.ts'

t.test('the progress of a transfer has figures once there are some, and names the way', async (t) => {
  t.equal(transferText({ Bytes: 0, Percent: 0, ElapsedMs: 300, Detour: '' }), 'looking for changes, direct')
  t.equal(
    transferText({ Bytes: 2 ** 21, Percent: 50, ElapsedMs: 2_000, Detour: 'the port is off' }),
    '2MiB (50%), 1MiB/s, 2 seconds left, through the leader (the port is off)',
  )
  t.equal(transferText({ Bytes: 2 ** 21, Percent: 100, ElapsedMs: 2_000 }), '2MiB, 1MiB/s')
})

// Reads usage from folders that are laid out as the kernel's are, for both versions of cgroups and both drivers. test/soak/monitoring/stats.test.ts
// compares the figures with those of a real engine.

import { linkSync, mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { cgroupFolder, KernelMeter } from '../../src/worker/usage/kernel-meter.ts'

const ID = 'ab'.repeat(32)
const CONTAINER = { containerId: ID, pid: 7 }
const DEVICES = `Inter-|   Receive                                                |  Transmit
 face |bytes    packets errs drop fifo frame compressed multicast|bytes    packets errs drop fifo colls carrier compressed
    lo:    9000      10    0    0    0     0          0         0     9000      10    0    0    0     0       0          0
  eth0:12345678901   20    0    0    0     0          0         0      300      30    0    0    0     0       0          0
  eth1:      99       1    0    0    0     0          0         0       21       2    0    0    0     0       0          0
`
const EXPECTED = { cpuSeconds: 2.5, memoryBytes: 7000, receivedBytes: 12_345_679_000, sentBytes: 321 }

const mount = (root: string, point: string, type: string, options: string): string =>
  `36 25 0:30 ${root} ${point} rw,nosuid shared:9 - ${type} cgroup rw,${options}\n`

function machine(test: Test, version: 1 | 2, cgroup: string) {
  const top = test.testdir({})
  const write = (files: Readonly<Record<string, string>>): void => {
    for (const [path, text] of Object.entries(files)) {
      mkdirSync(dirname(join(top, path)), { recursive: true })
      writeFileSync(join(top, path), text)
    }
  }
  write({
    'proc/uptime': '1000.50 3000.00\n',
    'proc/7/stat': `7 (a) b (c) S ${'0 '.repeat(18)}99000 0 0\n`,
    'proc/7/net/dev': DEVICES,
    'proc/self/net/dev': DEVICES,
  })
  if (version === 2)
    write({
      'proc/7/cgroup': `0::${cgroup}/init.scope\n`,
      // longer than the meter's first buffer
      'proc/self/mountinfo':
        mount('/', '/x', 'tmpfs', '').repeat(500) + mount('/', `${top}/cg`, 'cgroup2', 'nsdelegate'),
      [`cg${cgroup}/cgroup.controllers`]: 'cpu io memory pids\n',
      [`cg${cgroup}/cpu.stat`]: 'usage_usec 2500000\nuser_usec 1\n',
      [`cg${cgroup}/memory.current`]: '10000\n',
      [`cg${cgroup}/memory.stat`]: 'anon 1\nactive_file 5\ninactive_file 3000\n',
    })
  else
    write({
      'proc/7/cgroup': `5:memory:${cgroup}\n3:cpu,cpuacct:${cgroup}\n0::${cgroup}\n`,
      'proc/self/mountinfo': [
        mount('/', `${top}/cpu`, 'cgroup', 'cpu,cpuacct'),
        mount('/', `${top}/memory`, 'cgroup', 'memory'),
        mount('/', `${top}/unified`, 'cgroup2', ''),
      ].join(''),
      [`cpu${cgroup}/cpuacct.usage`]: '2500000000\n',
      [`memory${cgroup}/memory.usage_in_bytes`]: '10000\n',
      [`memory${cgroup}/memory.stat`]: 'inactive_file 1\ntotal_inactive_file 3000\n',
    })
  return { top, write, meter: new KernelMeter(join(top, 'proc')) }
}

for (const version of [1, 2] as const)
  for (const [driver, cgroup] of Object.entries({
    cgroupfs: `/docker/${ID}`,
    systemd: `/system.slice/docker-${ID}.scope`,
  }))
    t.test(`cgroup v${version} with the driver ${driver}: no cache and no loopback count`, async (t) => {
      const gauge = machine(t, version, cgroup).meter.gauge(CONTAINER)
      t.same(gauge.read(), EXPECTED)
      t.equal(gauge.ageMs, 10_500)
    })

t.test('a container on the network of its host has no traffic', async (t) => {
  const { top, meter } = machine(t, 2, `/docker/${ID}`)
  rmSync(join(top, 'proc/7/net/dev'))
  linkSync(join(top, 'proc/self/net/dev'), join(top, 'proc/7/net/dev'))
  t.same(meter.gauge(CONTAINER).read(), { ...EXPECTED, receivedBytes: 0, sentBytes: 0 })
})

t.test('a container whose process is gone has ended', async (t) => {
  const { top, meter } = machine(t, 2, `/docker/${ID}`)
  const gauge = meter.gauge(CONTAINER)
  rmSync(join(top, 'proc/7/net/dev'))
  t.throws(gauge.read, { code: 'CONTAINER_ENDED' })
  t.throws(() => meter.gauge({ ...CONTAINER, pid: 8 }), { code: 'CONTAINER_ENDED' })
})

t.test('files that are out of reach give a reason', async (t) => {
  const { meter, write } = machine(t, 2, `/docker/${ID}`)
  t.throws(() => meter.gauge({ ...CONTAINER, pid: 8 }), /PID namespace/, 'no such process')
  t.throws(() => meter.gauge({ ...CONTAINER, containerId: 'cd' }), /PID namespace/, 'another process')
  write({ [`cg/docker/${ID}/cpu.stat`]: '' })
  t.throws(() => meter.gauge(CONTAINER).read(), /cpu.stat has an unknown format/)
  write({ [`cg/docker/${ID}/cgroup.controllers`]: 'cpu pids\n' })
  t.throws(() => meter.gauge(CONTAINER), /cgroup_enable=memory/)
  write({ 'proc/self/mountinfo': '' })
  t.throws(() => meter.gauge(CONTAINER), /needs the machine's \/sys\/fs\/cgroup/)
})

t.test('a mount of a part of the hierarchy shows only the cgroups below it', async (t) => {
  const mounts = mount('/lab', String.raw`/my\040cgroups`, 'cgroup2', '')
  const folder = (path: string) => cgroupFolder({ membership: `0::${path}\n`, mounts }, ID, 'memory')
  t.same(folder(`/lab/${ID}`), { version: 2, path: `/my cgroups/${ID}` })
  t.equal(folder(`/lab2/${ID}`), undefined)
  t.equal(folder(`/lab/../${ID}`), undefined)
})

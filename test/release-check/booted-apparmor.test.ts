// Tasks on the emulated Debian 13 as it comes, with cgroup v2 and AppArmor: the kernel enforces their limits and their profile.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { BootedWorker, IDLE, until } from './booted-worker.ts'

const THERE = '--constraint node.hostname==booted'
const PROFILE = 'cat /proc/self/attr/current'

const cluster = await BootedWorker.boot('apparmor')
await cluster.load('busybox')
await cluster.join()

cluster.test('the kernel holds a task to its share of a processor, and stats shows its use and limits', async (t) => {
  const busy = 'trap exit TERM; head -c 16m /dev/zero >/dev/shm/held; while :; do :; done'
  await cluster.create('busy', `${THERE} --limit-cpu 0.1 --limit-memory 64m`, busy)
  t.equal(await cluster.inTask('busy', 'cd /sys/fs/cgroup; cat cpu.max memory.max'), `10000 100000\n${64 * 2 ** 20}`)
  await until('it is throttled', () => cluster.inTask('busy', 'grep "^nr_throttled [1-9]" /sys/fs/cgroup/cpu.stat'))
  const row = await until('stats shows the loop and the file', async () => {
    const text = await cluster.swarmctl('stats busy --format', '{{.CPUUsage}} {{.MemUsage}}')
    const [, percent, mebibytes] = /^([\d.]+)% \/ \S+ ([\d.]+)MiB/.exec(text) ?? []
    return Number(percent) > 1 && Number(percent) < 15 && Number(mebibytes) >= 16 && text
  })
  t.match(row, /% \/ 10% \S+ \/ 64MiB$/)
  await cluster.swarmctl('service rm busy')
})

cluster.test('a task gets no more processes than its limit', async (t) => {
  const forks = "sh -c 'for n in $(seq 20); do sleep 99999 & done'; read count </sys/fs/cgroup/pids.current"
  await cluster.create('forks', `${THERE} --limit-pids 8`, `${forks}; echo left $count; ${IDLE}`)
  const log = await until('it has tried', async () => {
    const text = await cluster.machine.shell('docker logs $(docker ps -q -f name=forks) 2>&1')
    return text.includes('left') && text
  })
  t.match(log, "can't fork")
  t.match(log, 'left 7\n', 'all but the shell that has given up')
  await cluster.swarmctl('service rm forks')
})

cluster.test('a task that is killed at its memory limit is reported so', async (t) => {
  await cluster.create('greedy', `-d ${THERE} --limit-memory 32m --restart-condition none`, 'exec tail /dev/zero')
  const state = (): Promise<string> => cluster.swarmctl('service ps greedy --format {{.CurrentState}}')
  await until('it has failed', async () => (await state()).startsWith('Failed'))
  t.match(await cluster.swarmctl('service ps greedy'), 'out of memory (limit 32MiB); task: non-zero exit (137)')
  await cluster.swarmctl('service rm greedy')
})

cluster.test("a task and its exec run under the engine's profile, and read a secret", async (t) => {
  const file = join(cluster.folder, 'secret')
  writeFileSync(file, 'sesame')
  await cluster.swarmctl(`secret create word ${file}`)
  await cluster.create('confined', `${THERE} --secret word --cap-add SYS_ADMIN`)
  t.equal(await cluster.inTask('confined', 'cat /proc/1/attr/current'), 'docker-default (enforce)')
  t.equal(await cluster.inTask('confined', PROFILE), 'docker-default (enforce)')
  t.equal(await cluster.inTask('confined', 'cat /run/secrets/word'), 'sesame')
  await t.rejects(cluster.inTask('confined', 'mount -t tmpfs none /tmp'), /Permission denied/)
  await cluster.swarmctl('service rm confined')
})

cluster.test('a volume moves there with its task, and back', async (t) => {
  await cluster.createWithData('db')
  await cluster.swarmctl('volume move db booted')
  t.equal(await cluster.inTask('db', `${PROFILE}; echo second >>/data/folder/file`), 'docker-default (enforce)')
  await cluster.swarmctl('volume move db n1')
  t.equal(await cluster.inTask('db', 'cat /data/folder/file'), 'first\nsecond')
})

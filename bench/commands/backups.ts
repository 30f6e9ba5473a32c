/** Measures what a node needs for the backup of a volume, beside restic alone on the same files, and how long the service is paused. */
import { readFileSync, writeFileSync } from 'node:fs'
import type { Lab } from '../../lab/lab.ts'
import type { LabHost } from '../../lab/lab-host.ts'
import { shell, volumeDirectory } from '../../test/e2e/support/volume-lab.ts'
import { BenchCluster, until } from '../support/bench-cluster.ts'
import { type Bench, type Figure, type Measure, rounds, sampleOf, Values } from '../support/measure.ts'
import { inNewLab } from '../support/new-lab.ts'

const ALONE = 'restic alone'
const MIB = 1024
const FOLDERS = 200
const FILES_IN_FOLDER = 1_000
const TARGET = { ratio: 1.3, pauseMs: 1_000 }
const SLOW = { timeoutMs: 600_000 }

class Node {
  readonly host: LabHost

  constructor(host: LabHost) {
    this.host = host
  }

  async init(): Promise<void> {
    const { dir } = this.host.paths
    writeFileSync(`${dir}/key`, 'a password for the bench\n')
    await this.#swarmctl(`backup init ${dir}/ours --password-file ${dir}/key`)
    await this.restic('init')
  }

  /** restic has the priority that swarmd gives it, so that other load slows both alike. */
  restic(words: string): Promise<string> {
    const { dir } = this.host.paths
    const flags = `--quiet --repo ${dir}/theirs --password-file ${dir}/key --cache-dir ${dir}/cache`
    return this.#run(`nice -n 10 restic ${flags} ${words}`)
  }

  /** Calls `work` with the folder of a volume that `fill` has filled. Its service appends to a log while the folder has a file `busy`. */
  async withVolume<T>(fill: string, work: (folder: string) => Promise<T>): Promise<T> {
    const flags = '--no-resolve-image -l io.swarmctl.pull-policy=never --init --mount src=data,dst=/data'
    const script = 'while usleep 100000; do [ -e /data/busy ] && echo >>/data/log; done'
    await this.#swarmctl(`service create --quiet --name backed ${flags} busybox sh -c`, script)
    const folder = volumeDirectory(this.host, 'data')
    await this.#run(`cd ${folder}; ${fill}; sync -f .`)
    await this.backUp()
    const result = await work(folder)
    await this.#swarmctl('service rm backed')
    await this.#run(`find ${folder} -mindepth 1 -delete`)
    await until('the volume is removed', () => this.#swarmctl('volume rm data'), 500)
    return result
  }

  /** Returns the node's own times. A whole run also lists the repository, stores the state and prunes. */
  async backUp(): Promise<{ readonly tookMs: number; readonly pauseMs: number }> {
    await this.#swarmctl('backup run')
    const lines = readFileSync(this.host.paths.swarmdLog, 'utf8').split('\n')
    const line = lines.findLast((one) => one.includes('volumes read and stored')) ?? ''
    const field = (name: string): number => Number(new RegExp(`${name}\\D+(\\d+)`).exec(line)?.[1])
    return { tookMs: field('tookMs'), pauseMs: field('pauseMs') }
  }

  async #swarmctl(line: string, ...more: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await this.host.swarmctl([...line.split(' '), ...more], SLOW)
    if (code !== 0) throw new Error(`swarmctl ${line}: ${stdout}${stderr}`)
    return stdout
  }

  async #run(script: string): Promise<string> {
    const { code, stdout, stderr } = await this.host.exec(['bash', '--norc', '-euc', script], SLOW)
    if (code !== 0) throw new Error(`${script}: ${stderr}`)
    return stdout
  }
}

function onePercent(bench: Bench, node: Node, files: number): Promise<Figure> {
  const fill = `head -c ${MIB}M /dev/urandom | split -a 4 -d -b ${MIB / files}M - f`
  return node.withVolume(fill, async (folder) => {
    const times = new Values()
    await node.restic(`backup ${folder}`)
    for (const round of rounds(bench)) {
      const at = `$((i * 100 + ${round % 100}))`
      const place = files === 1 ? `of=f0000 seek=${at}` : `of=$(printf f%04d ${at})`
      const write = `dd if=/dev/urandom bs=1M count=1 iflag=fullblock conv=notrunc status=none ${place}`
      await shell(node.host, `cd ${folder}; for i in $(seq 0 9); do ${write}; done; sync -f .`)
      const startMs = performance.now()
      await node.restic(`backup ${folder}`)
      const aloneMs = performance.now() - startMs
      const { tookMs } = await node.backUp()
      times.add(ALONE, aloneMs)
      times.add(bench.ours.title, tookMs)
      bench.say(`${files} files: ${tookMs} ms, ${ALONE} ${aloneMs.toFixed(0)} ms`)
    }
    const name = `backup of a quiet GiB with 1 % changed, ${files === 1 ? 'one file' : `${files} files`}`
    return times.figure(bench, { name, unit: 'ms', better: 'lower', target: TARGET.ratio }, ALONE)
  })
}

function manyFiles(bench: Bench, node: Node): Promise<readonly Figure[]> {
  const fill = `for i in $(seq ${FOLDERS}); do mkdir $i; seq ${FILES_IN_FOLDER} | split -a 3 -d -l 1 - $i/; done`
  const name = `pause for the backup of ${(FOLDERS * FILES_IN_FOLDER).toLocaleString('en')} unchanged files`
  const pauses = async (count: number): Promise<Omit<Figure, 'name'>> => {
    const values: number[] = []
    for (const _ of rounds(bench, count)) values.push((await node.backUp()).pauseMs)
    return { unit: 'ms', better: 'lower', ours: sampleOf(values) }
  }
  return node.withVolume(fill, async (folder) => {
    const quiet = { name, ...(await pauses(bench.runs)), limit: { worst: TARGET.pauseMs } }
    await shell(node.host, `touch ${folder}/busy`)
    return [quiet, { name: `${name} and a busy log`, ...(await pauses(bench.runs)), limit: quiet.limit }]
  })
}

function run(bench: Bench): Promise<readonly Figure[]> {
  const measure = async (lab: Lab): Promise<readonly Figure[]> => {
    await lab.loadImages()
    await BenchCluster.form(lab, 'swarmd')
    const node = new Node(lab.hosts[0]!)
    await node.init()
    return [await onePercent(bench, node, MIB), await onePercent(bench, node, 1), ...(await manyFiles(bench, node))]
  }
  return inNewLab(bench.labName, bench.swarmd, measure, 1)
}

export const backups: Measure = { name: 'backups', minutes: 10, onlyIfNamed: true, hasOwnLab: true, run }

// A volume and its copy, with the real sender and receiver in this process, and what a test needs to compare them.

import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import * as fs from 'node:fs'
import { join } from 'node:path'
import { Transform } from 'node:stream'
import type { Changes } from '../../../src/api/volumes/commands.ts'
import { Scope } from '../../../src/lib/async/scope.ts'
import { duplexPair } from '../../../src/lib/net/duplex-pair.ts'
import { SystemRandom } from '../../../src/lib/random.ts'
import { SystemClock, sleep } from '../../../src/lib/time/clock.ts'
import { BLOCKS_FORMAT, frameOf } from '../../../src/worker/volumes/blocks/frames.ts'
import { sendFiles } from '../../../src/worker/volumes/blocks/send-files.ts'
import { ChangedFiles, markTime } from '../../../src/worker/volumes/changed-files.ts'
import { CopyStore } from '../../../src/worker/volumes/copy-store.ts'

/** A change counts as new for one tick of the kernel's clock, which would hide what a later transfer misses. */
const PAST_TICK_MS = 30
const RSYNC_BEGINS = Buffer.concat(frameOf('rsync'))
const clock = new SystemClock()

export interface PassOptions {
  /** runs between the sender's scan and its first read */
  readonly afterScan?: () => void
  /** runs when the large files have been read */
  readonly beforeRsync?: () => void
  /** runs when the pause ends */
  readonly afterRead?: () => void
  /** may change the bytes that are sent after the pause, or throw to break the connection */
  readonly onLateBytes?: (chunk: Buffer) => void
  /** no file counts as large, so rsync sends all */
  readonly usesOnlyRsync?: boolean
  readonly spoolFolder?: string
  readonly hasHostWriters?: boolean
}

export interface Sent {
  readonly inPauseBytes: number
  readonly laterBytes: number
}

export class CopyPair {
  readonly root: string
  readonly volume: string
  readonly copies: CopyStore
  generation = 0
  readonly #finder = new ChangedFiles()

  /** @param copies another folder for the copies */
  constructor(test: { teardown(undo: () => void): void }, parent: string, copies?: string) {
    this.root = fs.mkdtempSync(join(parent, 'swarmctl-e2e-copy-'))
    this.volume = join(this.root, 'volume')
    this.copies = new CopyStore(copies ?? join(this.root, 'copies'), clock, new SystemRandom())
    fs.mkdirSync(this.volume)
    test.teardown(() => fs.rmSync(this.root, { recursive: true }))
  }

  get copy(): string {
    return this.copies.filesOf('v', this.generation)
  }

  /** @param relative latin1 */
  path(relative: string, directory = this.volume): Buffer {
    return Buffer.from(`${directory}/${relative}`, 'latin1')
  }

  write(relative: string, position: number, data: Buffer): void {
    const file = fs.openSync(this.path(relative), fs.constants.O_WRONLY | fs.constants.O_CREAT)
    fs.writeSync(file, data, 0, data.length, position)
    fs.closeSync(file)
  }

  live(options: PassOptions = {}): Promise<Sent> {
    return this.#pass(true, options)
  }

  /** The pass during the pause, which makes a whole copy. */
  async finish(options: PassOptions = {}): Promise<Sent> {
    const sent = await this.#pass(false, options)
    await this.copies.seal({ kind: 'seal', id: 'v', generation: ++this.generation })
    return sent
  }

  async #pass(isLive: boolean, options: PassOptions): Promise<Sent> {
    await sleep(clock, PAST_TICK_MS)
    const directory = this.volume
    const untilMs = await markTime(directory, clock)
    const [[sender, near], [far, receiver]] = [duplexPair(), duplexPair()]
    const sent = { inPauseBytes: 0, laterBytes: 0 }
    let isRead = false
    const scope = new Scope()
    const wire = new Transform({
      transform(chunk: Buffer, _encoding, done) {
        sent[isRead ? 'laterBytes' : 'inPauseBytes'] += chunk.length
        if (chunk.equals(RSYNC_BEGINS)) options.beforeRsync?.()
        try {
          if (isRead) options.onLateBytes?.(chunk)
          done(null, chunk)
        } catch {
          receiver.destroy()
        }
      },
    })
    near.pipe(wire).pipe(far).pipe(near)
    const onRead = (): void => {
      isRead = true
      options.afterRead?.()
    }
    const spoolFile = isLive ? undefined : join(options.spoolFolder ?? this.root, 'spool')
    const parts = { directory, configFile: join(this.root, 'rsync.conf'), spoolFile, onRead }
    const changesSince = (sinceMs: number): Promise<Changes> =>
      new Promise((resolve) => {
        const pass = { directory, sinceMs, untilMs, reads: isLive ? 'live' : 'still' } as const
        scope.spawn('send', (signal) =>
          this.#finder.during(pass, signal, async ({ paths, largeFiles: found }) => {
            const largeFiles = options.usesOnlyRsync ? [] : found
            options.afterScan?.()
            const offer = largeFiles.length > 0 && { blocksFormat: BLOCKS_FORMAT }
            resolve({ paths, untilMs, seesRenames: true, ...offer })
            await sendFiles({ ...parts, largeFiles }, sender, signal)
            sender.end()
          }),
        )
      })
    const volume = { id: 'v', name: 'v', stamp: 's' }
    const { hasHostWriters } = options
    const command = { kind: 'receive', volume, keep: this.generation, isLive, pauses: !isLive, hasHostWriters } as const
    scope.spawn('receive', (signal) =>
      this.copies.receive(command, { bytes: receiver, changesSince, onProgress: () => {} }, signal),
    )
    try {
      await scope.wait()
    } finally {
      await scope.close()
    }
    return sent
  }
}

/** By path: the content, all attributes, and the other names of each file. */
export function describeTree(directory: string): Record<string, unknown> {
  const names = new Map<bigint, string[]>()
  const tree: Record<string, unknown> = {}
  const visit = (relative: string): void => {
    const path = Buffer.from(`${directory}/${relative}`, 'latin1')
    const stats = fs.lstatSync(path, { bigint: true })
    const { mode, uid, gid, mtimeNs, ino } = stats
    names.set(ino, names.get(ino) ?? [])
    names.get(ino)!.push(relative)
    const content = stats.isFile()
      ? `${stats.size} ${createHash('sha256').update(fs.readFileSync(path)).digest('hex')}`
      : stats.isSymbolicLink() && fs.readlinkSync(path, 'latin1')
    tree[relative] = { content, attributes: [mode.toString(8), uid, gid, mtimeNs].join(), names: names.get(ino) }
    if (stats.isDirectory()) for (const name of fs.readdirSync(path, 'latin1').sort()) visit(`${relative}/${name}`)
  }
  visit('.')
  tree.extended = execFileSync('getfattr', ['-Rhd', '-m-', '-ehex', '.'], { cwd: directory, encoding: 'latin1' })
    .split('\n\n')
    .map((file) => file.split('\n').sort().join())
    .sort()
  return tree
}

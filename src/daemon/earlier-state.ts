// Protects the files of an earlier membership on a machine that is in no cluster because its identity or membership file is lost. A Raft
// log among them may be the cluster's only copy, so `swarm init`, `join` and a restore never delete it.

import { mkdir, rename, rm } from 'node:fs/promises'
import { basename, join } from 'node:path'
import { CodedError } from '../lib/errors.ts'
import { namesIn } from '../lib/files/names-in.ts'
import { levelPaths } from '../lib/leveldb/level-file.ts'
import type { Log } from '../lib/log.ts'
import type { Clock } from '../lib/time/clock.ts'
import { withCopy } from './identity/mirrored-file.ts'

export interface EarlierStateOptions {
  /** the swarm directory under the data root; the paths below are entries of it */
  readonly directory: string
  readonly raftLog: string
  readonly raftKey: string
  /** the identity file and the membership file, without which a node does not start */
  readonly nodeFiles: readonly string[]
  readonly clock: Clock
  readonly log: Log
}

export interface SetAside {
  /** Call this if the new node has failed: deletes the files that it added to the directory, and puts the earlier files back. */
  readonly putBack: () => Promise<void>
  /** Call this once the new node runs: deletes the earlier files, unless a Raft log is among them. */
  readonly retire: () => Promise<void>
}

export class EarlierState {
  readonly #options: EarlierStateOptions

  constructor(options: EarlierStateOptions) {
    this.#options = options
  }

  /** @throws {CodedError} SWARM_EXISTS if there is a Raft log */
  async refuseRaftLog(): Promise<void> {
    const { directory, nodeFiles } = this.#options
    if (!(await this.#hasRaftLog())) return
    const present = await namesIn(directory)
    const missing = nodeFiles.map((path) => basename(path)).filter((name) => !present.includes(name))
    const why = missing.length > 0 ? `, but ${missing.join(' and ')} ${missing.length > 1 ? 'are' : 'is'} missing` : ''
    throw new CodedError(
      'SWARM_EXISTS',
      `${directory} has the Raft log of a swarm${why}. Nothing was changed. To continue that swarm, restore what is missing and restart swarmd. To start a new one or to restore a backup, move the directory away first.`,
    )
  }

  /** Moves the files that a new node would overwrite or delete into a subfolder, so that they survive a crash. */
  async setAside(): Promise<SetAside> {
    const { directory, raftLog, raftKey, nodeFiles, clock, log } = this.#options
    const hasRaftLog = await this.#hasRaftLog()
    const before = await namesIn(directory)
    // `nodeFiles` are moved away first and put back last, so that a crash in between cannot let a node start without its Raft log.
    const moved = [...nodeFiles.flatMap(withCopy), ...levelPaths(raftLog), ...withCopy(raftKey)]
      .map((path) => basename(path))
      .filter((name) => before.includes(name))
    const folder = join(directory, `earlier-${Math.floor(clock.wallMs())}`)
    if (moved.length > 0) await mkdir(folder, { mode: 0o700 })
    for (const name of moved) await rename(join(directory, name), join(folder, name))
    const kept = [...before.filter((name) => !moved.includes(name)), basename(folder)]
    return {
      putBack: async () => {
        for (const name of await namesIn(directory)) if (!kept.includes(name)) await remove(join(directory, name))
        for (const name of moved.toReversed()) await rename(join(folder, name), join(directory, name))
        await remove(before.length > 0 ? folder : directory)
      },
      retire: async () => {
        if (hasRaftLog) log.warn({ folder }, 'kept the Raft log of an earlier membership; it contains secrets')
        else await remove(folder)
      },
    }
  }

  async #hasRaftLog(): Promise<boolean> {
    return (await namesIn(this.#options.raftLog)).length > 0
  }
}

function remove(path: string): Promise<void> {
  return rm(path, { recursive: true, force: true })
}

// Measures the folders that only the default includes, once in each run. Most take a moment. The others are measured while the run stores
// the rest, so that a folder with millions of files delays no other backup.

import { type FolderLook, isTooLarge, MAX_DEFAULT_BYTES } from '../../api/backups/folder-look.ts'
import type { Volume } from '../../api/objects.ts'
import { Scope } from '../../lib/async/scope.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { errorMessage } from '../../lib/errors.ts'
import { awaitsLook, CHOICE } from './default-looks.ts'
import { eachNode } from './each-node.ts'
import { measureFolders, recordLooks } from './measure-folders.ts'
import type { StepContext } from './step-context.ts'

export interface FolderSurveyOptions {
  readonly context: () => StepContext
  /** Whether the work gets another attempt in this run. If so, waits for it. */
  readonly isRepeated: (key: string, error: unknown) => Promise<boolean>
  readonly signal: AbortSignal
}

const BRIEFLY = { maxBytes: MAX_DEFAULT_BYTES, withinMs: 2_000 }
/** ends before a run stops waiting for its volumes */
const IN_FULL = { maxBytes: MAX_DEFAULT_BYTES, withinMs: 20 * 60_000 }
const AT_ONCE_ON_A_NODE = 4
const TOO_SLOW: FolderLook = {
  kind: 'failed',
  reason: `counting its files takes more than ${IN_FULL.withinMs / 60_000} minutes: ${CHOICE}`,
}

export class FolderSurvey {
  readonly #options: FolderSurveyOptions
  readonly #scope: Scope
  /** the ids of the folders that are being measured in full */
  readonly #busy = new Set<string>()

  constructor(options: FolderSurveyOptions) {
    this.#options = options
    this.#scope = new Scope(options.signal)
  }

  /** What a node cannot tell within seconds is left to `measureRest`. */
  async measureBriefly(): Promise<void> {
    const context = this.#options.context()
    await eachNode([...this.#unmeasured()], async ([nodeId, volumes]) => {
      const paths = volumes.map(({ spec }) => spec.Name)
      const looks = await measureFolders(context, nodeId, paths, BRIEFLY).catch(() => [])
      await this.#record(volumes, looks)
    })
  }

  /** Returns at once. @throws if an earlier result could not be stored */
  measureRest(): void {
    if (this.#scope.failure) throw this.#scope.failure
    for (const volumes of this.#unmeasured().values()) {
      const idle = volumes.filter(({ id }) => !this.#busy.has(id))
      for (const volume of idle.slice(0, Math.max(0, AT_ONCE_ON_A_NODE - (volumes.length - idle.length)))) {
        this.#busy.add(volume.id)
        this.#scope.spawn('measure a folder', (signal) =>
          this.#measureInFull(volume, signal).finally(() => this.#busy.delete(volume.id)),
        )
      }
    }
  }

  close(): Promise<void> {
    return this.#scope.close()
  }

  async #measureInFull(volume: Volume, signal: AbortSignal): Promise<void> {
    const { id, nodeId, spec } = volume
    let looks: readonly FolderLook[]
    try {
      looks = await measureFolders({ ...this.#options.context(), signal }, nodeId, [spec.Name], IN_FULL)
    } catch (error) {
      if (signal.aborted || (await this.#options.isRepeated(`size of ${id}`, error))) return
      looks = [{ kind: 'failed', reason: errorMessage(error) }]
    }
    await this.#record(
      [volume],
      looks.map((look) => (look.kind === 'unfinished' && !isTooLarge(look) ? TOO_SLOW : look)),
    )
  }

  #record(volumes: readonly Volume[], looks: readonly FolderLook[]): Promise<void> {
    const context = this.#options.context()
    return recordLooks(
      context,
      context.run.id,
      looks.map((look, at) => [volumes[at]!, look]),
    )
  }

  /** By the id of the node. */
  #unmeasured(): ReadonlyMap<string, readonly Volume[]> {
    const { view, run } = this.#options.context()
    const volumes = view
      .list('volume')
      .filter((volume) => awaitsLook(view, run, volume) && view.get('node', volume.nodeId)?.status.state === 'ready')
    return groupBy(volumes, ({ nodeId }) => nodeId)
  }
}

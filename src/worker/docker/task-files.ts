// Writes secrets and configs to files that are bound into containers. Each task has its own directory on a memory-backed file system, so
// that secrets never reach a disk. The directory is removed with the task.

import { execFile } from 'node:child_process'
import { existsSync } from 'node:fs'
import { chmod, chown, mkdir, readdir, readFile, rename, rm, statfs, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { keptMounts, writeChoices } from '../../api/mounts/written-files.ts'
import { writtenVolumeLabels } from '../../api/mounts/written-volume.ts'
import { expandText, templateContext } from '../../api/services/task-template.ts'
import type { ContainerSpec, Driver, FileTarget, SecretReference } from '../../api/spec.ts'
import { variableOf, variableValue, variableValueProblem } from '../../api/specs/secret-variables.ts'
import { decodePack } from '../../api/stacks/file-pack.ts'
import { packedMounts, packedMountsProblem, packedTargetOf } from '../../api/stacks/project-files.ts'
import type { AssignedTask } from '../../api/worker-task.ts'
import { errorCode, errorMessage, unlessMissing } from '../../lib/errors.ts'
import { type ResolvedTask, taskFailed } from '../executor.ts'
import type { TaskCopies } from '../written/task-copies.ts'
import type { FileMount } from './container-body.ts'
import type { EngineSecurity } from './describe-engine.ts'
import { payloadFunctions } from './expand-spec.ts'
import { dropUnpacked, unpackFiles } from './unpacked-files.ts'

/** The file system types of tmpfs and ramfs, as statfs returns them. */
const MEMORY_FILE_SYSTEMS: ReadonlySet<number> = new Set([0x01021994, 0x858458f6])
/** The folder of a task's project files, within the task's directory. */
const UNPACKED = 'project'

/** The file with the result of `write`. It is stored last, so it shows that the other files are complete. */
const MOUNTS = 'mounts'

const run = promisify(execFile)

export class TaskFiles {
  readonly #root: string
  readonly #copies: Pick<TaskCopies, 'place' | 'refresh' | 'remove' | 'sweep'> | undefined
  #ready: Promise<void> | undefined

  /**
   * @param execRoot directory for runtime state; the engine must see it at the same path
   * @param copies has the project files whose changes outlive a task, on the disk
   */
  constructor(execRoot: string, copies?: TaskCopies) {
    this.#copies = copies
    this.#root = join(execRoot, 'task-files')
  }

  /**
   * Writes a task's secrets, configs and project files, and removes files from an interrupted attempt. Complete files stay as they are,
   * because a `pre_start` step may be using them, and the progress of the hooks is among them.
   * @throws {CodedError} TASK_FAILED if the task's spec is invalid
   */
  async write(
    resolved: ResolvedTask,
    expanded: ContainerSpec,
    { rootUid, rootGid }: Pick<EngineSecurity, 'rootUid' | 'rootGid'>,
  ): Promise<readonly FileMount[]> {
    const files = filesOf(resolved, expanded)
    if (files.length === 0 && packedMounts(expanded).length === 0) return []
    await this.#mounted()
    const written = await this.load<readonly FileMount[]>(resolved.task.id, MOUNTS)
    if (written) return written
    const directory = join(this.#root, resolved.task.id)
    await this.remove(resolved.task.id)
    await mkdir(directory, { mode: 0o700 })
    for (const [index, file] of files.entries()) {
      const path = join(directory, String(index))
      await writeFile(path, file.content, { mode: 0o600 })
      await chown(path, rootUid + file.uid, rootGid + file.gid)
      await chmod(path, file.mode)
    }
    const mounts = [
      ...files.map(({ target }, index) => ({ source: join(directory, String(index)), target })),
      ...(await writeProjectFiles(join(directory, UNPACKED), resolved, expanded, { rootUid, rootGid }, this.#copies)),
    ]
    await this.store(resolved.task.id, MOUNTS, mounts)
    return mounts
  }

  /**
   * Writes one more file for a task; all users can read the file. An existing file is overwritten in place, because it may be mounted.
   * @returns the file's path
   */
  async put(taskId: string, name: string, content: string): Promise<string> {
    const path = join(await this.folderOf(taskId), name)
    await writeFile(path, content)
    await chmod(path, 0o644)
    return path
  }

  /** Creates the task's folder, unless it exists. */
  async folderOf(taskId: string): Promise<string> {
    await this.#mounted()
    const directory = join(this.#root, taskId)
    await mkdir(directory, { recursive: true, mode: 0o700 })
    return directory
  }

  /** Stores a value in a file of the task, so that it survives a restart of swarmd. A crash leaves the old value or the new one. */
  async store(taskId: string, name: string, value: object): Promise<void> {
    await rename(await this.put(taskId, `${name}.new`, JSON.stringify(value)), this.pathOf(taskId, name))
  }

  /** What `store` has stored; undefined if there is nothing. */
  async load<T>(taskId: string, name: string): Promise<T | undefined> {
    const text = await readFile(this.pathOf(taskId, name), 'utf8').catch(unlessMissing)
    return text === undefined ? undefined : (JSON.parse(text) as T)
  }

  pathOf(taskId: string, name: string): string {
    return join(this.#root, taskId, name)
  }

  /** Whether the path names a task's file that is gone, as all of them are after a reboot. */
  isLost(path: string): boolean {
    return path.startsWith(`${this.#root}/`) && !existsSync(path)
  }

  /** Call this before each start: the task's predecessor may have changed its project files since `write`. */
  async refresh(taskId: string): Promise<void> {
    await this.#copies?.refresh(taskId).catch(failUnlessEngine)
  }

  async remove(taskId: string): Promise<void> {
    await dropUnpacked(this.pathOf(taskId, UNPACKED))
    await rm(join(this.#root, taskId), { recursive: true, force: true })
    await this.#copies?.remove(taskId)
  }

  async sweep(exists: (taskId: string) => boolean): Promise<void> {
    for (const taskId of await readdir(this.#root).catch(() => [])) if (!exists(taskId)) await this.remove(taskId)
    await this.#copies?.sweep(exists)
  }

  /** Unmounts the file system when the node leaves the cluster. Succeeds if it is not mounted. */
  async unmount(): Promise<void> {
    this.#ready = undefined
    await this.#copies?.sweep(() => false).catch(() => {}) // the engine may be gone
    for (const taskId of await readdir(this.#root).catch(() => [])) await dropUnpacked(this.pathOf(taskId, UNPACKED))
    await run('umount', [this.#root]).catch(() => {}) // the directory may be no mount point, or may not exist
    await rm(this.#root, { recursive: true, force: true })
  }

  #mounted(): Promise<void> {
    this.#ready ??= this.#mount().catch((error: unknown) => {
      this.#ready = undefined
      throw taskFailed(`no memory-backed directory for secrets: ${errorMessage(error)}`, error)
    })
    return this.#ready
  }

  async #mount(): Promise<void> {
    await mkdir(this.#root, { recursive: true, mode: 0o700 })
    // The directory may already be in memory: execRoot is often on tmpfs (/run), or an earlier process has mounted this one.
    if (MEMORY_FILE_SYSTEMS.has((await statfs(this.#root)).type)) return
    // The mount's source is named `tmpfs`, as in Docker, because containers can see that name.
    await run('mount', ['-t', 'tmpfs', '-o', 'mode=0700,nosuid,nodev', 'tmpfs', this.#root])
  }
}

/**
 * The values of the secrets that the container gets as environment variables, by the variable's name.
 * @throws {CodedError} TASK_FAILED if a secret is missing or cannot be a variable
 */
export function secretVariables(resolved: ResolvedTask, expanded: ContainerSpec): ReadonlyMap<string, string> {
  const values = new Map<string, string>()
  for (const reference of expanded.Secrets ?? []) {
    const variable = variableOf(reference)
    if (variable === undefined) continue
    const content = secretContent(resolved, expanded, reference)
    const problem = variableValueProblem(reference.SecretName ?? '', variable, content)
    if (problem !== undefined) throw taskFailed(problem)
    values.set(variable, variableValue(content))
  }
  return values
}

/** @throws {CodedError} TASK_FAILED */
async function writeProjectFiles(
  folder: string,
  resolved: ResolvedTask,
  spec: ContainerSpec,
  root: Pick<EngineSecurity, 'rootUid' | 'rootGid'>,
  copies: Pick<TaskCopies, 'place'> | undefined,
): Promise<readonly FileMount[]> {
  const mounts = packedMounts(spec)
  if (mounts.length === 0) return []
  const problem = packedMountsProblem(spec)
  if (problem !== undefined) throw taskFailed(problem)
  const parts = mounts.map(({ references }) => references.map((one) => secretContent(resolved, spec, one)))
  const { id, keptFiles, serviceName, serviceLabels, specVersion }: AssignedTask = resolved.task
  try {
    const packs = mounts.map(({ path: target, isReadOnly }, at) => {
      const entries = decodePack(Buffer.concat(parts[at]!))
      return { target, isWritable: !isReadOnly, entries }
    })
    const kept = packs.filter(({ target }) => keptMounts(spec, serviceLabels).some(({ path }) => path === target))
    const onDisk =
      keptFiles &&
      (await copies?.place(id, {
        ...{ ...keptFiles, ...root, specVersion, labels: writtenVolumeLabels(serviceName, serviceLabels) },
        mounts: kept.map(({ target, entries }) => ({
          target,
          entries,
          choice: writeChoices(serviceLabels).get(target),
        })),
      }))
    const rest = packs.filter((pack) => !onDisk || !kept.includes(pack))
    const inMemory =
      rest.length > 0
        ? await unpackFiles(
            folder,
            rest.map(({ entries }) => entries),
            root,
          )
        : []
    return packs.map((pack) => {
      const source = inMemory[rest.indexOf(pack)] ?? onDisk![kept.indexOf(pack)]!
      return { source, target: pack.target, isWritable: pack.isWritable }
    })
  } catch (error) {
    await dropUnpacked(folder)
    return failUnlessEngine(error)
  }
}

/** A step is tried again when the engine is back. */
function failUnlessEngine(error: unknown): never {
  if (errorCode(error) === 'ENGINE_UNAVAILABLE') throw error
  throw taskFailed(`could not unpack the project's files: ${errorMessage(error)}`, error)
}

interface TaskFile {
  readonly target: string
  readonly content: Uint8Array
  readonly uid: number
  readonly gid: number
  readonly mode: number
}

function filesOf(resolved: ResolvedTask, spec: ContainerSpec): readonly TaskFile[] {
  const files: TaskFile[] = []
  for (const reference of spec.Secrets ?? []) {
    const { File: file } = reference
    if (!file) throw taskFailed(`secret target type is not a file target`)
    if (variableOf(reference) !== undefined || packedTargetOf(reference)) continue
    const content = secretContent(resolved, spec, reference)
    files.push({ ...ownership(file), content, target: targetOf(file, '/run/secrets') })
  }
  for (const { File: file, Runtime: runtime, ConfigID: id = '', ConfigName: name = '' } of spec.Configs ?? []) {
    if (runtime && !file) continue
    if (!file) throw taskFailed(`config target type is not a file target`)
    const config = resolved.configs.get(id)
    if (!config) throw taskFailed(`config ${name} is not available to this task`)
    const content = payload(resolved, spec, config.spec, `config ${name}`)
    files.push({ ...ownership(file), content, target: targetOf(file, '/') })
  }
  return files
}

function secretContent(
  resolved: ResolvedTask,
  spec: ContainerSpec,
  { SecretID = '', SecretName = '' }: SecretReference,
): Uint8Array {
  const secret = resolved.secrets.get(SecretID)
  if (!secret) throw taskFailed(`secret ${SecretName} is not available to this task`)
  if (secret.spec.Driver) throw taskFailed(`secret ${SecretName} comes from a driver: not supported on this node`)
  return payload(resolved, spec, secret.spec, `secret ${SecretName}`)
}

function payload(
  resolved: ResolvedTask,
  spec: ContainerSpec,
  from: { readonly Data?: string; readonly Templating?: Driver },
  what: string,
): Uint8Array {
  const content = Buffer.from(from.Data ?? '', 'base64')
  const driver = from.Templating?.Name ?? ''
  if (driver === '') return content
  if (driver !== 'golang') throw taskFailed(`${what}: unrecognized template type ${driver}`)
  try {
    const context = templateContext(resolved.task, resolved.node)
    return Buffer.from(expandText(content.toString(), context, payloadFunctions(resolved, spec)))
  } catch (error) {
    throw taskFailed(`failed to expand ${what}: ${errorMessage(error)}`, error)
  }
}

function targetOf(file: FileTarget, directory: string): string {
  const name = file.Name ?? ''
  return name.startsWith('/') ? name : join(directory, name)
}

function ownership(file: FileTarget): { readonly uid: number; readonly gid: number; readonly mode: number } {
  return { uid: idOf(file.UID, 'UID'), gid: idOf(file.GID, 'GID'), mode: (file.Mode ?? 0o444) & 0o777 }
}

function idOf(text: string | undefined, what: string): number {
  if (text === undefined || text === '') return 0
  if (!/^\d{1,10}$/.test(text)) throw taskFailed(`invalid ${what} of a file: ${text}`)
  return Number(text)
}

// Data that a project's new volume may have been meant to hold, and what `up` and `status` say about it. Pure.

import { basename, dirname } from 'node:path/posix'
import { shellText } from '../../lib/text/shell-text.ts'
import { isFolder } from '../mounts/stored-folders.ts'
import type { ServiceSpec } from '../spec.ts'
import type { VolumeJson } from '../volumes/json.ts'
import { listedReference } from '../volumes/references.ts'

/** Also the body of `POST /swarmd/left-data`, in which `Node` may be an id. */
export interface LeftDataJson {
  /** the volume of another project, or the absolute path at which Compose had the mount */
  readonly Name: string
  /** the host name of its node; empty for the client's machine */
  readonly Node: string
  /** the new volume that services use instead */
  readonly Volume: string
  /** the mounted path as the project names it, such as `./data` */
  readonly Path: string
  readonly IsFile: boolean
}

/** `NodeReference` is the node's id, if another node has the same host name. */
export type LeftData = LeftDataJson & Pick<VolumeJson, 'NodeReference'>

/** @param users the services that mount the new volume */
export function leftDataSummary(
  { Name, Node, Volume, Path }: LeftDataJson,
  users: readonly ServiceSpec[],
  verb: 'starts' | 'has started' | 'would start',
): string {
  const left = isFolder(Name)
    ? `that Compose had in ${Name} on ${Node || 'this machine'}`
    : `in the unused volume ${Name} on ${Node}, which the same service had under another project name`
  return `${users[0]?.Name} ${verb} on the new volume ${Volume} for ${Path}, without the data ${left}`
}

/** The sentence before `takingCommand`, without its end. */
export function takingAdvice({ Name, Node }: LeftDataJson): string {
  const where = isFolder(Name) ? ` as root on ${Node || 'this machine'}` : ''
  return `To get that data back, and keep the present data in another volume, run${where}`
}

/** Copies the left data into the new volume while its services are stopped. It needs no checkout of the project. */
export function takingCommand(left: LeftData, users: readonly ServiceSpec[]): string {
  const { Name, Volume, IsFile } = left
  const running = users.filter((spec) => replicasOf(spec) > 0)
  const scale = (count: (spec: ServiceSpec) => number): readonly string[] =>
    running.length > 0 ? [swarmctl('service', 'scale', ...running.map((one) => `${one.Name}=${count(one)}`))] : []
  const archive = isFolder(Name)
    ? shellText([
        'tar',
        '--numeric-owner',
        '-cf',
        '-',
        '-C',
        ...(IsFile ? [dirname(Name), basename(Name)] : [Name, '.']),
      ])
    : swarmctl('volume', 'backup', listedReference(left))
  return [...scale(() => 0), `${archive} | ${swarmctl('volume', 'restore', Volume)}`, ...scale(replicasOf)].join(' && ')
}

export function dismissingCommand(left: LeftData): string {
  return swarmctl('volume', 'dismiss', listedReference(left))
}

function replicasOf({ Mode }: ServiceSpec): number {
  return Mode?.Replicated ? (Mode.Replicated.Replicas ?? 1) : 0
}

function swarmctl(...words: readonly string[]): string {
  return shellText(['swarmctl', ...words])
}

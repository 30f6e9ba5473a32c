// What a user writes to get the services of a folder case.

import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { type FolderCase, SOURCES } from './folder-case.ts'

export const DATA_DIRECTORY = '/var/lib/postgresql/data'
/** the folder of the stack's second database */
export const OTHER_FOLDER = '/srv/logins'
export const FIT = 'node.labels.fit==yes'

const STACK = { [STACK_LABEL]: 'shop' } as const

export const OF_UP = {
  'io.swarmctl.volumes': 'stay',
  'io.swarmctl.first-start': '10m',
  'io.swarmctl.image-volumes': 'keep',
} as const

export function mainSpec(given: FolderCase, Name: string): ServiceSpec {
  const { data, program, replicas, label, company } = given
  const [key, value = ''] = label.split('=')
  const Mounts: MountSpec[] = data === 'image volume' ? [] : [mountOf(given)]
  if (company === 'volume') Mounts.push({ Type: 'volume', Source: 'shop_own-{{.Task.Slot}}', Target: '/own' })
  return {
    Name,
    Labels: {
      ...STACK,
      ...(value && { [`io.swarmctl.${key}`]: value }),
      ...(program === 'declared' && { 'io.swarmctl.database': DATA_DIRECTORY }),
      ...(data === 'project volume' && OF_UP),
    },
    Mode: { Replicated: { Replicas: replicas } },
    TaskTemplate: {
      ContainerSpec: { Image: 'main:v0', Args: [program], Mounts },
      Networks: [{ Target: 'net' }],
      Placement: { Constraints: [FIT], ...(program !== 'app' && { MaxReplicas: 1 }) },
    },
  }
}

export function companySpec(given: FolderCase): ServiceSpec | undefined {
  const { company, label } = given
  if (company === 'none' || company === 'volume') return undefined
  const ContainerSpec =
    company === 'database'
      ? { Image: 'main:v0', Args: ['postgres'], Mounts: [{ ...mountOf(given), ...folder(given, OTHER_FOLDER) }] }
      : { Image: 'other:v0', Mounts: [{ ...mountOf(given), ReadOnly: company === 'reader' }] }
  return {
    Name: `shop_${company}`,
    Labels: { ...STACK, ...(label === 'binds=anywhere' && { 'io.swarmctl.binds': 'anywhere' }) },
    TaskTemplate: { ContainerSpec, Networks: [{ Target: 'net' }] },
  }
}

/** A job that reads the data, and may run only on that node. */
export function jobSpec(given: FolderCase, node: string): ServiceSpec {
  return {
    Name: 'shop_job',
    Labels: STACK,
    Mode: { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 1 } },
    TaskTemplate: {
      ContainerSpec: { Image: 'job:v0', Mounts: [{ ...mountOf(given), ReadOnly: true }] },
      Placement: { Constraints: [`node.hostname==${node}`] },
    },
  }
}

function mountOf(given: FolderCase): MountSpec {
  const Source = SOURCES[given.data]
  const Target = given.data === 'log folder' ? '/var/log/app' : DATA_DIRECTORY
  return Source.startsWith('/') ? { ...folder(given, Source), Target } : { Type: 'volume', Source, Target }
}

function folder({ isCreated }: FolderCase, Source: string): MountSpec {
  return { Type: 'bind', Source, ...(isCreated && { BindOptions: { CreateMountpoint: true } }) }
}

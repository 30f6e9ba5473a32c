// The answers of `/swarmd/volumes`. Names are in Docker's style, and times in RFC 3339.

import type { Labels } from '../spec.ts'

export interface VolumeJson {
  readonly ID: string
  readonly Name: string
  readonly NodeID: string
  readonly Node: string
  readonly Labels: Labels
  readonly State: 'in use' | 'idle' | 'unused' | 'kept' | 'moving' | 'missing' | 'unreachable'
  /** `service.slot` */
  readonly Slots: readonly string[]
  /** empty if no task is known to have used the volume */
  readonly UsedAt: string
  /** -1 if unknown */
  readonly SizeBytes: number
  readonly CopiesWanted: number
  readonly Copies: readonly {
    readonly NodeID: string
    readonly Node: string
    readonly TakenAt: string
    readonly PauseMs: number
  }[]
  /** nodes on which a requested copy is not whole yet */
  readonly CopyRequests: readonly string[]
  readonly Move?: { readonly NodeID: string; readonly Node: string; readonly Phase: string; readonly Cause: string }
  readonly Transfer?: TransferJson
  readonly Recovery?: { readonly From: string; readonly TakenAt: string; readonly LostAt: string; readonly At: string }
  readonly Problem?: { readonly Action: string; readonly Message: string; readonly At: string }
}

export interface TransferJson {
  readonly Bytes: number
  readonly Percent: number
  readonly ElapsedMs: number
}

export interface VolumeCheckJson {
  readonly Nodes: readonly {
    readonly Node: string
    readonly Rsync: string
    readonly Reflinks: boolean
    readonly FreeBytes: number
    /** empty if the node can send and receive volumes */
    readonly Problem: string
  }[]
  readonly Problems: readonly string[]
}

export interface VolumePruneJson {
  readonly Deleted: readonly string[]
  readonly Errors: readonly string[]
}

/** Whether a task's error says that the task waits for a volume that is out of reach. The wait for a move does not count. */
export function isVolumeWait(error: string): boolean {
  return /^waiting for .*?, which (has the|was removed from) /.test(error)
}

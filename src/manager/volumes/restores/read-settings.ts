// What a node must know to read a volume that is in use, for a backup or for a copy of its stack. Pure.

import type { Volume } from '../../../api/objects.ts'
import { copySettings } from '../../../api/volumes/labels.ts'
import type { Reached } from '../../../api/volumes/lineage.ts'
import type { StoreView } from '../../store/types.ts'
import { labelsInEffect, lineageOf } from '../records/volume-users.ts'

export interface ReadSettings {
  /** empty if there is none */
  readonly hook: string
  readonly maxPauseMs: number
}

/** @param volume undefined for a folder without a record */
export function readSettings(view: StoreView, volume: Volume | undefined): ReadSettings {
  const all = (volume ? labelsInEffect(view, volume) : [{}]).map(copySettings)
  return { hook: all.find(({ hook }) => hook)?.hook ?? '', maxPauseMs: Math.max(...all.map((one) => one.maxPauseMs)) }
}

/** The limit of one pause for all that is read together. A folder has no labels, so its default must not override the limit of a volume. */
export function commonPauseMs(all: readonly (ReadSettings & { readonly isByDefault: boolean })[]): number {
  const chosen = all.filter(({ isByDefault }) => !isByDefault)
  return Math.max(...(chosen.length > 0 ? chosen : all).map(({ maxPauseMs }) => maxPauseMs))
}

/** The field with which the node refuses data that is older than the record. */
export function reachedField(volume: Volume | undefined): { readonly reached?: Reached } {
  const lineage = volume && lineageOf(volume)
  return lineage ? { reached: { branch: lineage.branch, state: lineage.state, past: lineage.past } } : {}
}

// Parses a node's list of volumes and enforces the limits, because the node is not trusted.

import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import {
  type FolderWriter,
  type FoundCopies,
  type FoundVolume,
  type Inventory,
  MAX_VOLUMES_PER_NODE,
} from '../../../api/volumes/commands.ts'
import { parseLineage } from '../../../api/volumes/lineage.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'

const MAX_LABELS_LENGTH = 16 * 1024
const MAX_GENERATIONS = 64

/** @throws {CodedError} MALFORMED */
export function parseInventory(result: unknown): Inventory {
  const { volumes, copies, problem, rsync, hasReflinks, freeBytes, folderWriters = [] } = (result ?? {}) as Inventory
  if (![volumes, copies, folderWriters].every((list) => Array.isArray(list) && list.length <= MAX_VOLUMES_PER_NODE)) {
    throw new CodedError('MALFORMED', `the node's list of volumes is malformed, or longer than ${MAX_VOLUMES_PER_NODE}`)
  }
  return {
    volumes: volumes.map(parseVolume),
    copies: copies.map(parseCopies),
    problem: String(problem),
    rsync: String(rsync),
    hasReflinks: hasReflinks === true,
    freeBytes: Number(freeBytes),
    folderWriters: folderWriters.map(parseWriter),
  }
}

function parseWriter({ path, service, slot, index }: FolderWriter): FolderWriter {
  const own = Number.isSafeInteger(index) ? index : 0
  return { path: String(path), service: String(service), slot: Number(slot), index: own }
}

function parseVolume(volume: FoundVolume): FoundVolume {
  const { name, stamp, storage, labels, isEmpty, sizeBytes, lineage, busyBytes } = volume
  const texts = Object.entries(labels).filter(([, value]) => typeof value === 'string')
  return {
    name: String(name).slice(0, 1024),
    stamp: String(stamp).slice(0, 64),
    storage: storage === 'shared' || (storage === 'plain' && isVolumeName(name)) ? storage : 'fixed',
    labels: texts.join().length <= MAX_LABELS_LENGTH ? Object.fromEntries(texts) : {},
    isEmpty: isEmpty === true,
    sizeBytes: Number.isFinite(sizeBytes) ? sizeBytes : -1,
    lineage: parseLineage(lineage),
    busyBytes: Number.isFinite(busyBytes) ? busyBytes : undefined,
  }
}

/** A node of 0.9.0 lists the download of a folder without `details`. */
function parseCopies({
  id,
  generations,
  details = [],
}: Omit<FoundCopies, 'details'> & Partial<FoundCopies>): FoundCopies {
  return {
    id: String(id).slice(0, 64),
    generations: generations.slice(0, MAX_GENERATIONS).map(Number),
    details: details.slice(0, MAX_GENERATIONS).map(({ takenAt, lineage }) => {
      const takenMs = parseTime(String(takenAt))
      const parsed = parseLineage(lineage)
      return {
        takenAt: takenMs > 0 ? formatTime(takenMs) : '',
        lineage: parsed && isVolumeName(parsed.name) ? parsed : undefined,
      }
    }),
  }
}

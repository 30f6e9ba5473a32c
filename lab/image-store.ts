/**
 * Gives the engines of a new lab their images without loading them, which would take more time than all the rest of its start. The first
 * lab that loads an archive keeps its engine's image store beside that archive, and later labs link the files of its layers.
 */
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync, statSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { must } from './run.ts'

export const storeOf = (archive: string): string => archive.replace(/\.tar$/, '.store')

/**
 * Fills the new data folder of an engine with the driver overlay2, before it starts.
 * @returns false if the archive has to be loaded
 */
export async function restoreImageStore(archive: string, engineData: string): Promise<boolean> {
  const store = storeOf(archive)
  if (!existsSync(store) || !onOneDisk(store, dirname(engineData))) return false
  await copyStore(store, engineData)
  return true
}

/** Keeps the store of an engine that has loaded this archive, and has done nothing else. */
export async function keepImageStore(archive: string, engineData: string): Promise<void> {
  const store = storeOf(archive)
  if (existsSync(store) || !onOneDisk(archive, engineData)) return
  const work = mkdtempSync(`${store}.`)
  try {
    await copyStore(engineData, work)
    renameSync(work, store)
  } catch (error) {
    // Another host may have been faster.
    if (!existsSync(store)) throw error
  } finally {
    rmSync(work, { recursive: true, force: true })
  }
}

const onOneDisk = (one: string, other: string): boolean => statSync(one).dev === statSync(other).dev

/** An engine never changes the files of a layer, but it does change its lists of images. */
async function copyStore(from: string, to: string): Promise<void> {
  mkdirSync(to, { recursive: true })
  await must(['cp', '--archive', join(from, 'image'), to])
  await must(['cp', '--archive', '--link', join(from, 'overlay2'), to])
}

/** A lab for a single turn of a measure, so that its daemons have done nothing before. */
import { Lab } from '../../lab/lab.ts'
import type { SwarmdOptions } from '../../lab/state.ts'

export function theirLabOf(labName: string): string {
  return `${labName}ref`
}

export function newLabOf(labName: string): string {
  return `${labName}new`
}

/** @param swarmd false: only the engines run */
export async function inNewLab<T>(
  labName: string,
  swarmd: SwarmdOptions | false,
  work: (lab: Lab) => Promise<T>,
  managers = 3,
  workers = 0,
): Promise<T> {
  const lab = await Lab.up({ name: newLabOf(labName), managers, workers, images: false, swarmd })
  try {
    return await work(lab)
  } finally {
    await lab.down()
  }
}

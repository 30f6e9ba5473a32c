// The feature level of this build.

import { LEVELS } from '../../api/feature-levels.ts'

/** Test builds define this constant to simulate a swarmd of another feature level. */
declare const SWARMCTL_FEATURE_LEVEL: number | undefined
/** The highest feature level that this build supports. */
export const OWN_FEATURE_LEVEL: number =
  typeof SWARMCTL_FEATURE_LEVEL === 'number' ? SWARMCTL_FEATURE_LEVEL : Math.max(...Object.values(LEVELS))

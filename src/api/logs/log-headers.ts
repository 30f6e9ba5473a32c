// The headers and line details that swarmd adds to a log response.

/** Confirms that `grep` was applied. A Docker Engine ignores that parameter, and sends all lines. */
export const GREP_HEADER = 'x-swarmd-grep'

/** In a response to `kept=1`: the nodes whose kept logs are missing, and why. A URL-encoded text for users. */
export const MISSING_HEADER = 'x-swarmd-missing'

/** Extra details on the lines of tasks that are no longer stored, because a client cannot look those tasks up. */
export const KEPT_DETAILS = { serviceName: 'swarmctl.service.name', slot: 'swarmctl.task.slot' } as const

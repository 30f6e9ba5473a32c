// What a response with logs says beside its lines.

/** Confirms `grep`. An older swarmd and a Docker Engine ignore that parameter, and send all lines. */
export const GREP_HEADER = 'x-swarmd-grep'

/** The nodes whose kept logs an answer to `kept=1` lacks, and why: a URL-encoded text for people. */
export const MISSING_HEADER = 'x-swarmd-missing'

/** The details that replace a look-up of the task, on lines of tasks that are no longer stored. */
export const KEPT_DETAILS = { serviceName: 'swarmctl.service.name', slot: 'swarmctl.task.slot' } as const

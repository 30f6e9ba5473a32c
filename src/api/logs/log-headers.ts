// What a response with logs says beside its lines.

/** Confirms `grep`. An older swarmd and a Docker Engine ignore that parameter, and send all lines. */
export const GREP_HEADER = 'x-swarmd-grep'

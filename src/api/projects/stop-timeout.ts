// The limit of `compose stop --timeout`, which swarmctl and the managers both check.

export const MAX_STOP_SECONDS = 86_400

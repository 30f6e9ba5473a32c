/** Begins each line of a task's log that a message quotes. */
export const LOG_QUOTE = '  | '

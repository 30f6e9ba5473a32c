// Signals a process that may end by itself at any moment.

/** @param pid negative for a process group */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // the process has already ended
  }
}

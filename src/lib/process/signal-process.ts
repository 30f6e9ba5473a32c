// Signals a process that may end by itself at any moment.

/** Sends the signal, and ignores errors. A negative `pid` means a process group. */
export function signalProcess(pid: number, signal: NodeJS.Signals): void {
  try {
    process.kill(pid, signal)
  } catch {
    // the process has already ended
  }
}

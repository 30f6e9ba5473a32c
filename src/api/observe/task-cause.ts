// What a worker knows about a task's failure beyond Docker's text. In the API it is the task's field `Status.Cause`.

export interface TaskCause {
  /** set if the kernel has killed a process of the task for memory; `LimitBytes` is 0 if the node itself had none left */
  readonly OutOfMemory?: { readonly LimitBytes: number }
  /** the last failed health check; `Output` is empty for callers who may not read logs */
  readonly HealthCheck?: { readonly ExitCode: number; readonly Output: string }
}

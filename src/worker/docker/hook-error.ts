import { BEFORE_HOOK_OUTPUT, type HookPhase } from '../../api/hooks/task-hooks.ts'

/** How a hook ended: its exit code, 'late' after a timeout, or the reason why it could not run. */
export type HookEnd = number | 'late' | { readonly cause: string }

/** The error message for a hook that has ended; empty after a success. */
export function hookError(
  phase: HookPhase,
  { number, timeoutMs }: { readonly number: number; readonly timeoutMs: number },
  end: HookEnd,
  output: string,
): string {
  if (end === 0) return ''
  const how =
    typeof end === 'object'
      ? `could not run: ${end.cause}`
      : end === 'late'
        ? `did not end within ${timeoutMs / 1000}s`
        : `exited with ${end}`
  return `${phase} step ${number} ${how}${output && `${BEFORE_HOOK_OUTPUT}${output}`}`
}

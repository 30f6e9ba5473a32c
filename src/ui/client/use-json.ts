// Fetches JSON from the server of `swarmctl ui`, once or for as long as a component shows the answer.

import { useEffect, useRef, useState } from 'preact/hooks'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import { sleep } from '../../lib/time/clock.ts'
import { clock } from './clock.ts'

/** The result of a repeated request. After an error, `value` is the last answer that was read. */
export interface Loaded<T> {
  readonly value?: T | undefined
  readonly error?: string | undefined
}

/** Minimum pause between requests, because an update changes the cluster several times a second, and each change is a trigger. */
const LEAST_PAUSE_MS = 700

/**
 * @param path an API path, such as `/swarmd/status`; undefined reads nothing
 * @param trigger a new value causes a request before `everyMs` is over
 * @param pauseMs minimum time between requests, even after a trigger
 */
export function useJson<T>(path: string | undefined, everyMs: number, trigger?: unknown, pauseMs = 0): Loaded<T> {
  return usePolled(path && `api${path}`, everyMs, trigger, pauseMs)
}

/** Like `useJson`, for a path that is relative to the page. */
export function usePolled<T>(path: string | undefined, everyMs: number, trigger?: unknown, pauseMs = 0): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T> & { readonly path?: string }>({})
  const wake = useRef(new AbortController())
  const pause = useRef(0)
  pause.current = Math.max(LEAST_PAUSE_MS, pauseMs)
  useEffect(() => wake.current.abort(), [trigger])
  useEffect(() => {
    if (path === undefined) return
    const stop = new AbortController()
    const onVisibility = (): void => wake.current.abort()
    document.addEventListener('visibilitychange', onVisibility, { signal: stop.signal })
    const read = async (): Promise<void> => {
      const next = await getJson<T>(path, stop.signal).then(
        (value) => ({ value, error: undefined }),
        (error: unknown) => ({ error: errorMessage(error) }),
      )
      if (!stop.signal.aborted) setLoaded((last) => ({ ...(last.path === path && last), ...next, path }))
    }
    const poll = async (): Promise<void> => {
      while (!stop.signal.aborted) {
        wake.current = new AbortController()
        await read()
        await sleep(clock, pause.current, stop.signal)
        await sleep(clock, document.hidden ? Math.max(everyMs, 60_000) : everyMs, stop.signal, wake.current.signal)
      }
    }
    void poll()
    return () => stop.abort()
  }, [path, everyMs])
  return loaded.path === path ? loaded : {}
}

export const ENDED = 'swarmctl ui does not answer. If it has ended, start it again and open its new address.'

/**
 * @param path relative to the page, such as `api/swarmd/status`
 * @throws {CodedError} PAGE_UNREACHABLE, or PAGE_REFUSED with the API's message
 */
export async function getJson<T>(path: string, signal: AbortSignal): Promise<T> {
  const response = await fetch(path, { signal }).catch(() => undefined)
  if (!response) throw new CodedError('PAGE_UNREACHABLE', ENDED)
  if (response.ok) return (await response.json()) as T
  const { message } = (await response.json().catch(() => ({}))) as { message?: string }
  throw new CodedError('PAGE_REFUSED', message ?? `The request has failed with status ${response.status}.`)
}

/** Fills a path of the API with values, so that a name cannot change the path: apiPath`/services/${name}`. */
export function apiPath(parts: TemplateStringsArray, ...values: readonly (string | number)[]): string {
  return String.raw({ raw: parts }, ...values.map(encodeURIComponent))
}

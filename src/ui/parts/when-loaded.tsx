// Shows an answer of the API, or why there is none.

import type { ComponentChildren, VNode } from 'preact'
import type { Loaded } from '../client/use-json.ts'
import { Icon } from './icon.tsx'

interface WhenLoadedProps<T> {
  readonly loaded: Loaded<T>
  readonly children: (value: T) => ComponentChildren
}

export function WhenLoaded<T>({ loaded: { value, error }, children }: WhenLoadedProps<T>): VNode {
  return (
    <>
      {error !== undefined && (
        <p class="notice warning">
          <Icon name="warning" />
          <span>{value === undefined ? error : `This may be out of date: ${error}`}</span>
        </p>
      )}
      {value !== undefined ? children(value) : error === undefined && <p class="empty">Loading…</p>}
    </>
  )
}

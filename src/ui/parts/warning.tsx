// A warning that the user should read before relying on the content next to it.

import type { ComponentChildren, VNode } from 'preact'
import { Icon } from './icon.tsx'

export function Warning({ children }: { readonly children: ComponentChildren }): VNode {
  return (
    <p class="notice warning" role="alert">
      <Icon name="warning" />
      <span class="sentence">{children}</span>
    </p>
  )
}

// A state as a word. Its icon repeats the colour for those who cannot tell colours apart.

import type { VNode } from 'preact'
import type { Condition } from '../model/conditions.ts'
import { Icon } from './icon.tsx'

export function Badge({ word, tone }: Condition): VNode {
  return (
    <span class={`badge ${tone}`}>
      <Icon name={tone} />
      {word}
    </span>
  )
}

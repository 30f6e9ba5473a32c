// Line icons on a grid of 16. They only decorate: a text beside each one says the same.

import type { VNode } from 'preact'

const PATHS = {
  good: 'M3.5 8.5l3 3 6-7',
  busy: 'M13.5 8A5.5 5.5 0 1 1 8 2.5',
  warning: 'M8 2.2l6.3 11H1.7zM8 6.5v3M8 11.4v.1',
  critical: 'M8 1.8a6.2 6.2 0 1 0 0 12.4A6.2 6.2 0 0 0 8 1.8zM5.8 5.8l4.4 4.4M10.2 5.8l-4.4 4.4',
  idle: 'M4.5 8h7',
  overview: 'M2 2.5h3.2v11H2zM6.4 2.5h3.2v7H6.4zM10.8 2.5H14v9h-3.2z',
  stack: 'M8 2l6 3-6 3-6-3zM2 8l6 3 6-3M2 11l6 3 6-3',
  service: 'M8 1.8l5.4 3.1v6.2L8 14.2l-5.4-3.1V4.9zM2.6 4.9L8 8l5.4-3.1M8 8v6.2',
  network: 'M6 2h4v3.5H6zM1.5 10.5h4V14h-4zM10.5 10.5h4V14h-4zM8 5.5V8M3.5 10.5V8h9v2.5',
  volume: 'M3 4c0-2.4 10-2.4 10 0v8c0 2.4-10 2.4-10 0zM3 4c0 2.4 10 2.4 10 0M3 8c0 2.4 10 2.4 10 0',
  route: 'M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2zM2 8h12M8 2c-3 3.5-3 8.5 0 12M8 2c3 3.5 3 8.5 0 12',
  port: 'M2 8h8M7 5l3 3-3 3M9.5 2.5h4v11h-4',
  search: 'M7 2.5a4.5 4.5 0 1 0 0 9 4.5 4.5 0 0 0 0-9zM10.4 10.4L14 14',
  copy: 'M5.5 5.5h8v8h-8zM3.5 10.5h-1v-8h8v1',
  order: 'M5.5 6L8 3.5 10.5 6M5.5 10L8 12.5 10.5 10',
  descending: 'M8 3.5v9M5 9.5l3 3 3-3',
  close: 'M4 4l8 8M12 4l-8 8',
  menu: 'M2.5 4h11M2.5 8h11M2.5 12h11',
  theme: 'M8 2a6 6 0 1 0 0 12A6 6 0 0 0 8 2zM8 2v12M8 5l4-1.4M8 8l5.6-2M8 11l6-2.1',
  terminal: 'M3 4.5L6.5 8 3 11.5M8.5 12H13',
  scale: 'M2.5 13.5v-3M6.2 13.5V8M9.8 13.5v-8M13.5 13.5v-11',
  restart: 'M13.5 8a5.5 5.5 0 1 1-1.8-4.1M12.5 1.5v3h-3',
  back: 'M5.5 3L2.5 6l3 3M2.5 6h7.2a3.7 3.7 0 0 1 0 7.4H6',
  run: 'M4.5 2.8v10.4L13 8z',
  deploy: 'M8 10.5v-8M4.8 5.5L8 2.3l3.2 3.2M2.5 10.5v3h11v-3',
} as const
export type IconName = keyof typeof PATHS

export function Icon({ name }: { readonly name: IconName }): VNode {
  return (
    <svg class={`icon icon-${name}`} viewBox="0 0 16 16" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  )
}

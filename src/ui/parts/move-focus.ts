// Lets the arrow keys move the focus through a list.

const STEPS: Readonly<Record<'vertical' | 'both', Readonly<Record<string, number>>>> = {
  vertical: { ArrowUp: -1, ArrowDown: 1 },
  both: { ArrowUp: -1, ArrowDown: 1, ArrowLeft: -1, ArrowRight: 1 },
}

/** @param selector finds the items inside the element that handles the event */
export function moveFocus(event: KeyboardEvent, selector: string, axes: keyof typeof STEPS): void {
  const step = STEPS[axes][event.key]
  if (step === undefined || event.altKey || event.metaKey) return
  const items = [...(event.currentTarget as Element).querySelectorAll<HTMLElement>(selector)]
  items[items.indexOf(event.target as HTMLElement) + step]?.focus()
  event.preventDefault()
}

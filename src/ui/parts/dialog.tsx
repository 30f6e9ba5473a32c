// A modal dialog. The browser keeps the focus inside, closes it on Escape, and gives the focus back.

import type { ComponentChildren, VNode } from 'preact'
import { useId, useLayoutEffect, useRef } from 'preact/hooks'
import { Icon } from './icon.tsx'

interface DialogProps {
  readonly title: string
  readonly isWide?: boolean
  readonly onClose: () => void
  readonly children: ComponentChildren
}

export function Dialog({ title, isWide, onClose, children }: DialogProps): VNode {
  const element = useRef<HTMLDialogElement>(null)
  const id = useId()
  useLayoutEffect(() => {
    const dialog = element.current
    dialog?.showModal()
    return () => dialog?.close()
  }, [])
  // `close` comes a frame after `cancel`, when the next dialog may be open. A file input inside sends `cancel` too.
  const dismiss = ({ target }: Event): void => {
    if (target === element.current) onClose()
  }
  return (
    <dialog ref={element} class={isWide ? 'wide' : undefined} aria-labelledby={id} onCancel={dismiss} onClose={dismiss}>
      <h2 id={id}>{title}</h2>
      {children}
      <button type="button" class="plain dismiss" aria-label="Close the dialog" onClick={onClose}>
        <Icon name="close" />
      </button>
    </dialog>
  )
}

// The search that leads to any stack or service. The key "/" opens it.

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import { useCluster } from '../client/use-cluster.ts'
import { jumpTargets } from '../model/jump-targets.ts'
import { linkTo } from '../model/place.ts'
import { Dialog } from '../parts/dialog.tsx'
import { Icon } from '../parts/icon.tsx'
import { moveFocus } from '../parts/move-focus.ts'

export function JumpButton(): VNode {
  const [isOpen, setOpen] = useState(false)
  useEffect(() => {
    const onKey = (event: KeyboardEvent): void => {
      const isTyping = event.target instanceof Element && event.target.closest('input, textarea, select, dialog')
      if (event.key !== '/' || event.ctrlKey || event.metaKey || isTyping) return
      event.preventDefault()
      setOpen(true)
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [])
  return (
    <>
      <button type="button" class="jump" aria-keyshortcuts="/" onClick={() => setOpen(true)}>
        <Icon name="search" />
        Go to…
        <kbd>/</kbd>
      </button>
      {isOpen && <Jump onClose={() => setOpen(false)} />}
    </>
  )
}

function Jump({ onClose }: { readonly onClose: () => void }): VNode {
  const [typed, setTyped] = useState('')
  const targets = jumpTargets(useCluster().snapshot, typed)
  const submit = (event: Event): void => {
    event.preventDefault()
    const [first] = targets
    if (!first) return
    onClose()
    location.hash = linkTo(first.view, first.name)
  }
  return (
    <Dialog title="Go to a stack or service" onClose={onClose}>
      <form onSubmit={submit} onKeyDown={(event) => moveFocus(event, 'input, a', 'vertical')}>
        <input
          aria-label="Name"
          placeholder="Name"
          autocapitalize="off"
          value={typed}
          onInput={({ currentTarget }) => setTyped(currentTarget.value)}
        />
        <ul class="targets">
          {targets.map(({ view, name }) => (
            <li key={`${view} ${name}`}>
              <a class="entry" href={linkTo(view, name)} onClick={onClose}>
                <Icon name={view} />
                <span class="name">{name}</span>
                <span class="muted">{view}</span>
              </a>
            </li>
          ))}
        </ul>
        {targets.length === 0 && <p role="status">Nothing has such a name.</p>}
      </form>
    </Dialog>
  )
}

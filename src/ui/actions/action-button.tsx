// Buttons for the actions that the user may run. The confirmation dialog belongs to the page's outer frame (shell/shell.tsx) and not to the
// button, because an action may remove its own button.

import { type ComponentChildren, createContext, type VNode } from 'preact'
import { useContext, useState } from 'preact/hooks'
import { REQUIRED_RIGHTS } from '../../api/page/actions.ts'
import { useCluster, useMay } from '../client/use-cluster.ts'
import { Icon, type IconName } from '../parts/icon.tsx'
import { TerminalDialog, type TerminalTarget } from '../terminal/terminal-dialog.tsx'
import { ActionDialog } from './action-dialog.tsx'
import { actionTexts, type PlainAction } from './action-texts.ts'
import { DeployDialog, type Draft } from './deploy-dialog.tsx'
import { FailureNotices } from './failure-notices.tsx'

type Offer =
  | PlainAction
  | { readonly kind: 'deploy'; readonly stack: string }
  | { readonly kind: 'terminal'; readonly target: TerminalTarget }

const OpenContext = createContext<(offer: Offer) => void>(() => {})

const ICONS: Partial<Record<PlainAction['kind'], IconName>> = {
  scale: 'scale',
  restart: 'restart',
  'roll-back': 'back',
  'roll-back-stack': 'back',
  'run-job': 'run',
  start: 'run',
}

export function ActionHost({ children }: { readonly children: ComponentChildren }): VNode {
  const [offer, setOffer] = useState<Offer>()
  const [drafts] = useState(() => new Map<string, Draft>())
  const close = (): void => setOffer(undefined)
  return (
    <OpenContext.Provider value={setOffer}>
      {children}
      <FailureNotices />
      {offer?.kind === 'deploy' && <DeployDialog stack={offer.stack} drafts={drafts} onClose={close} />}
      {offer?.kind === 'terminal' && <TerminalDialog target={offer.target} onClose={close} />}
      {offer && offer.kind !== 'deploy' && offer.kind !== 'terminal' && <ActionDialog action={offer} onClose={close} />}
    </OpenContext.Provider>
  )
}

export function ActionButton({
  action,
  isSmall,
}: {
  readonly action: PlainAction
  readonly isSmall?: boolean
}): VNode | null {
  const open = useContext(OpenContext)
  const { isLive } = useCluster()
  if (!useMay(REQUIRED_RIGHTS[action.kind])) return null
  const { verb, object } = actionTexts(action)
  const icon = ICONS[action.kind]
  return (
    <button
      type="button"
      class={isSmall ? 'small' : undefined}
      aria-label={`${verb} ${object}`}
      disabled={!isLive}
      onClick={() => open(action)}
    >
      {icon && <Icon name={icon} />}
      {/* The button names its target, because it appears below a release's changes and could be misread as undoing them. */}
      {action.kind === 'roll-back-stack' ? `${verb} ${object}` : verb}
    </button>
  )
}

/** @param stack empty if the user enters the stack's name in the dialog */
export function DeployButton({ stack }: { readonly stack: string }): VNode | null {
  const open = useContext(OpenContext)
  const { isLive } = useCluster()
  if (!useMay(REQUIRED_RIGHTS.deploy)) return null
  return (
    <button type="button" class="primary" disabled={!isLive} onClick={() => open({ kind: 'deploy', stack })}>
      <Icon name="deploy" />
      Deploy a file
    </button>
  )
}

export function TerminalButton({ target }: { readonly target: TerminalTarget }): VNode | null {
  const open = useContext(OpenContext)
  const { isLive } = useCluster()
  if (!useMay('exec')) return null
  return (
    <button
      type="button"
      class="small"
      aria-label={`Terminal in ${target.name}`}
      disabled={!isLive}
      onClick={() => open({ kind: 'terminal', target })}
    >
      <Icon name="terminal" />
      Terminal
    </button>
  )
}

// A shell in a task.

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { StreamEnd } from '../../api/page/protocol.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { openStream, type Stream } from '../client/open-stream.ts'
import { useCluster } from '../client/use-cluster.ts'
import { ENDED } from '../client/use-json.ts'
import { isOnLostNode } from '../model/snapshot.ts'
import { Command } from '../parts/command.tsx'
import { Dialog } from '../parts/dialog.tsx'
import { Warning } from '../parts/warning.tsx'
import type * as screenModule from './screen.ts'

export interface TerminalTarget {
  readonly taskId: string
  readonly nodeId: string
  readonly name: string
}

interface TerminalDialogProps {
  readonly target: TerminalTarget
  readonly onClose: () => void
}

export function TerminalDialog({ target: { taskId, nodeId, name }, onClose }: TerminalDialogProps): VNode {
  const { snapshot, isLive } = useCluster()
  const element = useRef<HTMLDivElement>(null)
  const [end, setEnd] = useState<StreamEnd>()
  useEffect(() => {
    const stop = new AbortController()
    void runShell(element.current!, taskId, stop.signal).then(setEnd)
    return () => stop.abort()
  }, [taskId])
  return (
    <Dialog title={`Terminal in ${name}`} isWide onClose={onClose}>
      <div class="shell">
        <Command line={shellText(['swarmctl', 'exec', '-it', taskId.slice(0, 12), '--', 'sh'])} />
        {!end && !isLive && <Warning>The manager does not answer, so the shell may not get what you type.</Warning>}
        {!end && isLive && isOnLostNode(snapshot, nodeId) && (
          <Warning>The task’s node is down, so the shell does not answer.</Warning>
        )}
        <div class="screen">
          <div ref={element} class="glass" />
        </div>
        <p role="status" class={end ? 'sentence' : 'muted'}>
          {end ? (
            <strong>{end.error ?? `The shell has ended with exit code ${end.exitCode}.`}</strong>
          ) : (
            <>
              <kbd>Shift</kbd> + <kbd>Tab</kbd> leaves the terminal. Closing the dialog ends the shell.
            </>
          )}
        </p>
      </div>
    </Dialog>
  )
}

async function runShell(element: HTMLElement, taskId: string, signal: AbortSignal): Promise<StreamEnd> {
  const bundle = await loadBundle().catch(() => undefined)
  if (!bundle || signal.aborted) return { exitCode: 1, error: ENDED }
  const send: Stream['send'] = (message) => stream.send(message)
  const screen = bundle.openScreen(element, { onInput: send, onResize: send }, signal)
  const stream = openStream({ kind: 'terminal', taskId, size: screen.size() }, (data) => screen.write(data), signal)
  const end = await stream.ended
  if (!signal.aborted) screen.end()
  return end
}

async function loadBundle(): Promise<typeof screenModule> {
  const styled = new Promise((resolve, reject) => {
    if (document.querySelector<HTMLLinkElement>('link[href="terminal.css"]')?.sheet) return resolve(undefined)
    const link = { rel: 'stylesheet', href: 'terminal.css', onload: resolve, onerror: reject }
    document.head.append(Object.assign(document.createElement('link'), link))
  })
  // The URL is computed so that the bundler does not include the module in the page's bundle.
  const loaded = import(new URL('terminal.js', location.href).href) as Promise<typeof screenModule>
  return (await Promise.all([loaded, styled]))[0]
}

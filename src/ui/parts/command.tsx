// A command line that the user can copy.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import { shellText } from '../../lib/text/shell-text.ts'
import { useCluster } from '../client/use-cluster.ts'
import { Icon } from './icon.tsx'

/** @param line begins with "swarmctl", after which the flags of the page's own connection are added */
export function Command({ line }: { readonly line: string }): VNode {
  const { flags } = useCluster().session
  const text = line.replace(/^swarmctl(?= )/, () => shellText(['swarmctl', ...flags]))
  const [copied, setCopied] = useState('')
  const copy = (): void => {
    navigator.clipboard.writeText(text).then(
      () => setCopied(text),
      () => setCopied(''),
    )
  }
  return (
    <div class="command">
      <code>
        {text === line ? (
          line
        ) : (
          <>
            swarmctl <span class="flags">{shellText(flags)}</span>
            {line.slice('swarmctl'.length)}
          </>
        )}
      </code>
      <button type="button" class="plain" aria-label={copied === text ? 'Copied' : 'Copy the command'} onClick={copy}>
        <Icon name={copied === text ? 'good' : 'copy'} />
      </button>
    </div>
  )
}

// Creates files and sockets with chosen SELinux labels, as setfscreatecon(3) and setsockcreatecon(3) do.

import { writeFileSync } from 'node:fs'

/** An absent or empty label leaves the choice to the policy. */
export interface SelinuxLabels {
  readonly file?: string | undefined
  readonly socket?: string | undefined
}

/** @param create must make its system calls before it returns, because the labels hold for this thread and only until then */
export function withSelinuxLabels({ file, socket }: SelinuxLabels, create: () => void): void {
  withAttribute('fscreate', file, () => withAttribute('sockcreate', socket, create))
}

function withAttribute(name: string, label: string | undefined, work: () => void): void {
  const path = `/proc/thread-self/attr/${name}`
  if (label) writeFileSync(path, label)
  try {
    work()
  } finally {
    if (label) writeFileSync(path, '\n')
  }
}

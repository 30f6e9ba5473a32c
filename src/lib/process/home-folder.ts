import { homedir } from 'node:os'

/** A uid without an entry in /etc/passwd has no home. It gets `/`, as in a container. */
export function homeFolder(): string {
  try {
    return homedir()
  } catch {
    return '/'
  }
}

// Finds out whether ufw guards this machine, because its users expect it to guard published ports too.

import { readFileSync } from 'node:fs'
import type { NodeDescription } from '../api/spec.ts'

export function hostFirewall(): Pick<NodeDescription, 'Firewall'> {
  try {
    return /^ENABLED=["']?yes/im.test(readFileSync('/etc/ufw/ufw.conf', 'utf8')) ? { Firewall: 'ufw' } : {}
  } catch {
    return {}
  }
}

// A context runs no sudo, so its user must be able to open swarmd's socket.

import type { HostShell } from './host-shell.ts'

/** Adds the user of the login to the group `docker`, unless that user is root. @throws {HostError} */
export async function grantSocketAccess(shell: HostShell): Promise<void> {
  await shell.run(`[ "\${SUDO_USER:-root}" = root ] || gpasswd --add "$SUDO_USER" docker`)
  // The group membership takes effect only at the next login.
  shell.logOut()
}

// HAProxy as the proxy: how its container runs.

import { chmodSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { PROXY_FOLDER } from '../../api/http/site.ts'
import type { ProxyProgram } from '../proxy/proxy-program.ts'
import { put } from '../proxy/table-folder.ts'
import { BCRYPT_SOCKET, CONFIG_FILE, PROGRAM, PROGRAM_FOLDER } from './config.ts'
import { MASTER_SOCKET } from './haproxy-commands.ts'
import { CHANGES_FILE, HaproxyDriver, ROUTES } from './haproxy-driver.ts'

const START = `while :; do perl ${PROGRAM_FOLDER}/bcrypt.pl ${PROXY_FOLDER}/${BCRYPT_SOCKET}; sleep 1; done &
exec haproxy -W -db -S ${PROXY_FOLDER}/${MASTER_SOCKET} -f ${PROGRAM_FOLDER}/${CONFIG_FILE}`

export const HAPROXY: ProxyProgram = {
  // The image gives this folder to its user, and the volume takes that over.
  logFolder: '/var/lib/haproxy',
  containerSpec: ({ Sysctls, CapabilityAdd = [], ...spec }) => ({
    ...spec,
    Command: ['sh', '-c', START],
    // A user other than root gets no capability, so the ports must be open to all.
    CapabilityAdd: CapabilityAdd.filter((name) => name !== 'CAP_NET_BIND_SERVICE'),
    Sysctls: { 'net.ipv4.ip_unprivileged_port_start': '0', ...Sysctls },
  }),
  prepare: async (folders, clock) => {
    const { sockets, table } = folders
    // The container's user is not known here. The mode of the task's folder keeps the users of this machine out.
    chmodSync(sockets, 0o777)
    for (const folder of [table, join(table, PROGRAM), join(table, ROUTES)]) {
      mkdirSync(folder, { recursive: true })
      chmodSync(folder, 0o755)
    }
    put(table, CHANGES_FILE, '')
    await new HaproxyDriver(folders, clock).prepare()
  },
  driver: ({ folders, clock }) => new HaproxyDriver(folders, clock),
}

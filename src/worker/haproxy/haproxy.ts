// HAProxy as the proxy: how its container runs.

import { chmodSync, mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { PROXY_FOLDER } from '../../api/http/site.ts'
import type { ProxyProgram } from '../proxy/proxy-program.ts'
import { put } from '../proxy/table-folder.ts'
import { placeholderPem } from './certificates.ts'
import { CONFIG_FILE, LOG_DESCRIPTOR } from './config.ts'
import { ADMIN_SOCKET, BCRYPT_SOCKET, PROGRAM, PROGRAM_FOLDER, STAND_IN, STAND_IN_SOCKET } from './config-words.ts'
import { MASTER_SOCKET, PLACEHOLDER_FILE } from './haproxy-commands.ts'
import { CHANGES_FILE, HaproxyDriver, ROUTES } from './haproxy-driver.ts'

/** The image gives this folder to its user, and the volume takes that over. */
const LOG_FOLDER = '/var/lib/haproxy'
const LOG_PIPE = `${PROXY_FOLDER}/access-log`

/**
 * A process that stops closes all its listeners, but its last requests need those on Unix sockets, such as the relay. After a reload the
 * new process has them. Before the end, a stand-in takes them over, which has no ports. HAProxy's `grace` would also delay each reload.
 */
const STOP = `stop() {
  trap '' USR1 TERM
  rm -f ${PROXY_FOLDER}/${STAND_IN_SOCKET}
  ${STAND_IN}=1 haproxy -db -x ${PROXY_FOLDER}/${ADMIN_SOCKET} -f ${PROGRAM_FOLDER}/${CONFIG_FILE} 2>&${LOG_DESCRIPTOR} &
  stand_in=$!
  until [ -S ${PROXY_FOLDER}/${STAND_IN_SOCKET} ] || ! kill -0 $stand_in 2>/dev/null; do sleep 0.05; done
  kill -USR1 $master
}`

/**
 * The shell stays the first process, because HAProxy's master ends only when it has no child left, and as the first one it would have the
 * two in Perl. The last pause lets the access log reach its file.
 */
const START = `rm -f ${LOG_PIPE} && mkfifo ${LOG_PIPE} && exec ${LOG_DESCRIPTOR}<>${LOG_PIPE} && perl -v >/dev/null || exit
keep() { while :; do perl "$@"; sleep 1; done; }
keep ${PROGRAM_FOLDER}/access-log.pl ${LOG_PIPE} ${LOG_FOLDER} &
keep ${PROGRAM_FOLDER}/bcrypt.pl ${PROXY_FOLDER}/${BCRYPT_SOCKET} &
haproxy -W -db -S ${PROXY_FOLDER}/${MASTER_SOCKET} -f ${PROGRAM_FOLDER}/${CONFIG_FILE} 2>&${LOG_DESCRIPTOR} &
master=$!
${STOP}
trap stop USR1 TERM
while wait $master; status=$?; kill -0 $master 2>/dev/null; do :; done
sleep 0.2
exit $status`

export const HAPROXY: ProxyProgram = {
  logFolder: LOG_FOLDER,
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
    put(table, PLACEHOLDER_FILE, placeholderPem(clock.wallMs()))
    await new HaproxyDriver(folders, clock).prepare()
  },
  driver: ({ folders, clock }) => new HaproxyDriver(folders, clock),
}

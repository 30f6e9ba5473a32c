// Caddy 2.11 as the proxy, for a cluster that has not replaced it yet. Nothing outside this folder knows more of Caddy than this object.

import { PROXY_FOLDER, PROXY_START_FILE } from '../../api/http/site.ts'
import { SystemRandom } from '../../lib/random.ts'
import type { ProxyProgram } from '../proxy/proxy-program.ts'
import { put } from '../proxy/table-folder.ts'
import { LOG_FOLDER } from './caddy-access-log.ts'
import { START_CONFIG } from './caddy-config.ts'
import { ProxyLoader, SECRET_FILE } from './proxy-loader.ts'

/** This setting halves the time that Go's garbage collector takes, and costs about 20 MiB of memory. */
const FEWER_COLLECTIONS = 'GOGC=200'

export const CADDY: ProxyProgram = {
  logFolder: LOG_FOLDER,
  containerSpec: ({ Env = [], CapabilityAdd = [], ...spec }) => ({
    ...spec,
    Command: ['caddy', 'run', '--config', `${PROXY_FOLDER}/${PROXY_START_FILE}`],
    CapabilityAdd: [...new Set([...CapabilityAdd, 'CAP_NET_BIND_SERVICE'])],
    Env: Env.some((variable) => variable.startsWith('GOGC=')) ? Env : [...Env, FEWER_COLLECTIONS],
  }),
  prepare: async ({ own, sockets }) => {
    put(own, SECRET_FILE, new SystemRandom().id())
    put(sockets, PROXY_START_FILE, JSON.stringify(START_CONFIG))
  },
  driver: (container) => new ProxyLoader(container),
}

// Finds the engine's socket on a node whose /var/run/docker.sock leads to swarmd (packaging/docker-socket.sh).

import { existsSync } from 'node:fs'

export const DOCKER_SOCKET = '/var/run/docker.sock'
export const ENGINE_BEHIND = '/run/swarmd/engine.sock'
/** A file on disk decides, not the sockets: the engine may start after swarmd. */
const MARK = '/etc/systemd/system/docker.service.d/swarmctl.conf'

/** @param engine the value of --engine @returns the address at which the engine really is */
export function engineBehind(engine: string): string {
  return /^(?:unix:\/\/)?(?:\/var)?\/run\/docker\.sock$/.test(engine) && existsSync(MARK)
    ? `unix://${ENGINE_BEHIND}`
    : engine
}

/** The path can go back to the engine while swarmd runs. */
export function isEngineBehind(engine: string): boolean {
  return engine === `unix://${ENGINE_BEHIND}` && existsSync(MARK)
}

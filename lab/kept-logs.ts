/**
 * Copies the logs of labs into the folder that `LAB_LOGS` names, because the removal of a lab deletes them. Without that variable, nothing
 * is kept. The runner of the tests sets it for each file.
 */
import {
  appendFileSync,
  closeSync,
  existsSync,
  fstatSync,
  mkdirSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { isAlive } from './processes.ts'
import { recordedProcess } from './state.ts'

export const LOGS_VARIABLE = 'LAB_LOGS'
/** Of a longer log, only the end is kept. */
export const LOG_BYTES_MAX = 4 * 1024 ** 2
const LABS_MAX = 20
/** lists the folders of the labs that were started */
const STARTED = 'started-labs'
const NET_LOG = 'swarmd-net.log'

/** Lets `keepRemainingLogs` find this lab, if the program that starts it is killed. */
export function noteLab(labDir: string): void {
  const folder = process.env[LOGS_VARIABLE]
  if (!folder) return
  mkdirSync(folder, { recursive: true })
  appendFileSync(join(folder, STARTED), `${labDir}\n`)
}

/** The logs of each host go to `N-LAB/HOST/`. N counts the labs, because a program may use one name for several of them. */
export function keepLogs(labDir: string, folder = process.env[LOGS_VARIABLE]): void {
  const hosts = folder && existsSync(labDir) ? readdirSync(labDir).filter((name) => /^n\d+$/.test(name)) : []
  if (!folder || hosts.length === 0) return
  mkdirSync(folder, { recursive: true })
  const number = readdirSync(folder).filter((name) => /^\d+-/.test(name)).length + 1
  if (number > LABS_MAX) return
  for (const host of hosts) {
    const target = join(folder, `${number}-${basename(labDir).replace(/^\./, '')}`, host)
    mkdirSync(target, { recursive: true })
    for (const name of readdirSync(join(labDir, host)).filter((name) => name.endsWith('.log'))) {
      writeFileSync(join(target, name), endOf(join(labDir, host, name)))
    }
    appendFileSync(join(target, NET_LOG), netLog(labDir, host))
  }
}

/** Keeps the logs of the labs that were started with this folder in `LAB_LOGS`, and not removed. */
export function keepRemainingLogs(folder: string): void {
  const list = join(folder, STARTED)
  if (!existsSync(list)) return
  for (const labDir of new Set(readFileSync(list, 'utf8').trimEnd().split('\n'))) keepLogs(labDir, folder)
}

/** `swarmd-net` writes its log below the host's /run, which a power loss empties. */
export function saveNetLog(labDir: string, host: string): void {
  const text = process.env[LOGS_VARIABLE] ? netLog(labDir, host) : undefined
  if (text?.length) appendFileSync(join(labDir, host, NET_LOG), text)
}

function netLog(labDir: string, host: string): Buffer {
  const init = recordedProcess(labDir, host, 'init')
  return isAlive(init) ? endOf(`/proc/${init.pid}/root/run/swarmd/net/${NET_LOG}`) : Buffer.alloc(0)
}

function endOf(path: string): Buffer {
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    const { size } = fstatSync(file)
    const end = Buffer.alloc(Math.min(size, LOG_BYTES_MAX))
    return end.subarray(0, readSync(file, end, { position: size - end.length }))
  } catch {
    return Buffer.alloc(0) // a log that is missing or on a broken disk must not keep a lab from being removed
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

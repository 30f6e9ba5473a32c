// Shows whether somebody changed the host's network, by reading files in /proc. That is fast: it starts no program and never
// waits for a disk. It is needed because the Watcher's monitors do not report the host's kernel settings, links and routes.

import { closeSync, existsSync, openSync, readSync } from 'node:fs'
import { ownAddresses } from '../../lib/net/own-addresses.ts'

/** This buffer limits how much of a file is read, since a router may have a million routes. Audits find changes in the rest. */
const buffer = Buffer.alloc(256 * 1024)
/** Size of one read. It is small because, for a file in /proc/sys, the kernel allocates and clears as much memory as a read asks for. */
const READ_BYTES = 2048

/** Links of single containers, which are ignored because they come and go all the time. */
const CONTAINER_LINK = /^(veth|fc)/

/**
 * Returns a text that differs after a change to the host's kernel settings, IPv4 routes, addresses or links, except
 * links of single containers. `undefined`: the host has rules of iptables-legacy, whose changes cannot be detected.
 * @param settings names in the notation of `sysctl`
 */
export function hostFingerprint(settings: readonly string[]): string | undefined {
  if (textOf('/proc/net/ip_tables_names') !== '') return undefined
  const links = textOf('/proc/net/dev')
    .split('\n')
    .flatMap((line) => /^\s*([^|\s]+):/.exec(line)?.[1] ?? [])
    .filter((name) => !CONTAINER_LINK.test(name))
  const addresses = textOf('/proc/net/if_inet6')
    .split('\n')
    .filter((line) => !CONTAINER_LINK.test(line.trim().split(/\s+/).at(-1) ?? ''))
  return JSON.stringify([
    settings.map(settingOf),
    // This folder appears when the engine loads the module br_netfilter. The data plane must then change the module's default settings.
    existsSync('/proc/sys/net/bridge'),
    links,
    links.map((name) => textOf(`/proc/sys/net/ipv6/conf/${name}/mtu`)),
    links.map((name) => textOf(`/proc/sys/net/ipv4/conf/${name}/forwarding`)),
    links.map((name) => textOf(`/proc/sys/net/ipv6/conf/${name}/accept_ra`)),
    addresses,
    // IPv4 addresses are listed separately, since the routes below stay the same when a link gets a second address in the same subnet as
    // its first.
    ownAddresses().filter((address) => !address.includes(':')),
    textOf('/proc/net/route'),
  ])
}

/**
 * Returns a kernel setting of this process's network namespace; empty: the kernel does not have the setting.
 * @param name in the notation of `sysctl`
 */
function settingOf(name: string): string {
  return textOf(`/proc/sys/${name.replaceAll('.', '/')}`).trim()
}

/** Returns the start of a file's content; empty if the file cannot be read. */
function textOf(path: string): string {
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    let filled = 0
    // the kernel returns the file in pieces, one for each read
    for (let read = -1; read !== 0 && filled < buffer.length; filled += read) {
      read = readSync(file, buffer, filled, Math.min(READ_BYTES, buffer.length - filled), null)
    }
    return buffer.toString('utf8', 0, filled)
  } catch {
    return ''
  } finally {
    if (file !== undefined) closeSync(file)
  }
}

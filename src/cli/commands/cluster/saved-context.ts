// Reads and writes the docker context through which this machine reaches a cluster's managers over ssh.

import { existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { LIMITS } from '../../../api/limits.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { makeFolderDurably, writeFileDurably } from '../../../lib/files/durable-file.ts'
import { CLUSTER_KEY, contextFile, MANAGERS_KEY } from '../../docker/docker-config.ts'
import { readObject } from '../../docker/read-object.ts'
import { CliError } from '../../line/cli-error.ts'
import { daemonAddress, loginOfAddress, loginText } from './hosts/login.ts'

export interface SavedContext {
  readonly folder: string
  /** The logins of the managers, the preferred one first. Empty if the context does not use ssh. */
  readonly logins: readonly string[]
}

interface Meta {
  readonly Metadata?: Readonly<Record<string, unknown>>
  readonly Endpoints?: { readonly docker?: { readonly Host?: string } }
}

/** @param directory ~/.docker or the value of --config */
export function readContext(directory: string, name: string): SavedContext | undefined {
  const file = contextFile(directory, name)
  if (!existsSync(file)) return undefined
  const { Metadata, Endpoints } = readObject(file) as Meta
  const host = Endpoints?.docker?.Host
  const listed = Metadata?.[MANAGERS_KEY]
  const addresses: readonly unknown[] = Array.isArray(listed) && listed.includes(host) ? [host, ...listed] : [host]
  const logins = addresses.flatMap((address) => loginOfAddress(String(address)) ?? []).map(loginText)
  return { folder: dirname(file), logins: [...new Set(logins)] }
}

/** Creates the context, or changes its addresses. @param clusterId undefined keeps the one that the context has */
export async function saveContext(
  directory: string,
  name: string,
  logins: readonly string[],
  clusterId?: string,
): Promise<void> {
  const file = contextFile(directory, name)
  const before = readObject(file) as Meta
  const addresses = [...new Set(logins)].slice(0, LIMITS.contextAddresses).map(daemonAddress)
  const meta = {
    Name: name,
    Metadata: {
      Description: 'swarmctl: over ssh',
      ...before.Metadata,
      [MANAGERS_KEY]: addresses,
      ...(clusterId && { [CLUSTER_KEY]: clusterId }),
    },
    Endpoints: { ...before.Endpoints, docker: { Host: addresses[0], SkipTLSVerify: false } },
  }
  try {
    await makeFolderDurably(dirname(file), 0o755)
    await writeFileDurably(file, JSON.stringify(meta), 0o644)
  } catch (error) {
    throw new CliError(`cannot save the context: ${errorMessage(error)}. Make the folder writable, or use --config`)
  }
}

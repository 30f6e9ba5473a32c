// A stack's RBAC exceptions (see `Exceptions` in records.ts) in the API, below /swarmd/stacks.

import { type Decoder, object, texts } from '../validation/decode.ts'
import type { Exceptions } from './records.ts'

export interface ExceptionsJson {
  readonly Networks?: readonly string[]
  readonly Hosts?: readonly string[]
  readonly Ports?: readonly string[]
  readonly Folders?: readonly string[]
  readonly Secrets?: readonly string[]
  readonly Configs?: readonly string[]
  readonly Volumes?: readonly string[]
}

export interface StackJson {
  readonly Name: string
  /** A manager below feature level 18 omits `Volumes`. */
  readonly Exceptions: Required<Omit<ExceptionsJson, 'Volumes'>> & Pick<ExceptionsJson, 'Volumes'>
}

export interface ChangedExceptionsJson extends StackJson {
  readonly Warnings: readonly string[]
}

export const exceptionsDecoder: Decoder<ExceptionsJson> = object<ExceptionsJson>({
  Networks: texts,
  Hosts: texts,
  Ports: texts,
  Folders: texts,
  Secrets: texts,
  Configs: texts,
  Volumes: texts,
})

export function exceptionsOf({
  Networks = [],
  Hosts = [],
  Ports = [],
  Folders = [],
  Secrets = [],
  Configs = [],
  Volumes = [],
}: ExceptionsJson): Exceptions {
  return {
    networks: Networks,
    hosts: Hosts,
    ports: Ports,
    folders: Folders,
    secrets: Secrets,
    configs: Configs,
    volumes: Volumes,
  }
}

export function stackJson(
  Name: string,
  { networks, hosts, ports, folders, secrets, configs, volumes }: Exceptions,
): StackJson {
  return {
    Name,
    Exceptions: {
      Networks: networks,
      Hosts: hosts,
      Ports: ports,
      Folders: folders,
      Secrets: secrets,
      Configs: configs,
      Volumes: volumes,
    },
  }
}

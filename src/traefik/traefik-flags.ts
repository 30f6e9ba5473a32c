// Reads the settings that a Traefik service has in its command and its environment.

import type { ContainerSpec } from '../api/spec.ts'

/** All settings as one command line without quotation marks. A variable appears as the flag that it stands for. */
export function traefikFlags({ Command = [], Args = [], Env = [] }: ContainerSpec): string {
  const words = [
    ...Command,
    ...Args,
    ...Env.map((one) => one.replace(/^TRAEFIK_([^=]*)/, (_, name: string) => `--${name.replaceAll('_', '.')}`)),
  ]
  return words
    .join(' ')
    .replace(/["']/g, '')
    .replace(/\s*,\s*/g, ',')
}

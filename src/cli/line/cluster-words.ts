import type { Flags } from './flags.ts'

/** The user's flags that select the daemon, which `docker` takes too. */
export function clusterWords(globals: Flags): readonly string[] {
  const valued = (names: readonly string[]): readonly string[] =>
    names.flatMap((name) => (globals.changed(name) ? [`--${name}`, globals.text(name)] : []))
  return [
    ...valued(['config', 'context']),
    ...[...new Set(globals.list('host'))].flatMap((host) => ['-H', withoutPassword(host)]),
    ...['tls', 'tlsverify']
      .filter((name) => globals.changed(name))
      .map((name) => (globals.on(name) ? `--${name}` : `--${name}=false`)),
    ...valued(['tlscacert', 'tlscert', 'tlskey']),
  ]
}

function withoutPassword(host: string): string {
  return /^\s*(?:unix|npipe):/.test(host) ? host : host.replace(/^(\s*\w+:\/\/)?([^:/@]*):(?!\/\/).*@/s, '$1$2@')
}

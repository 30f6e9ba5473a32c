// The texts that swarmctl needs to install its own version on a host (src/cli/commands/cluster/package/own-programs.ts).
import { readdirSync, readFileSync, statSync } from 'node:fs'

const SCRIPTS = ['install.sh', 'uninstall.sh', 'pack.sh']

/** Returns the texts by their paths in a release's archive. git may have given them CRLF on Windows, which no shell reads. */
export function bundlePackaging() {
  const packaging = readdirSync('packaging', { recursive: true }).map(
    (path) => `packaging/${path.replaceAll('\\', '/')}`,
  )
  const paths = [
    ...packaging.filter((path) => statSync(path).isFile()).sort(),
    ...SCRIPTS.map((name) => `scripts/${name}`),
  ]
  const sources = {
    ...Object.fromEntries(paths.map((path) => [path, path])),
    'dist/swarmctl-launcher.cjs': 'scripts/swarmctl-launcher.cjs',
    // Not as LICENSE, because Node's archive is unpacked into the same folder.
    'packaging/copyright': 'LICENSE',
  }
  return Object.fromEntries(
    Object.entries(sources).map(([path, source]) => [path, readFileSync(source, 'utf8').replaceAll('\r\n', '\n')]),
  )
}

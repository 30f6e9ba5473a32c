// The first code of the daemons. npm installs them beside the client on every system.
import { basename } from 'node:path'

if (process.platform !== 'linux') {
  console.error(`${basename(import.meta.filename, '.mjs')} runs only on Linux. On this machine, use swarmctl.`)
  process.exit(1)
}

#!/usr/bin/env -S node --
// The installed command. It is a file of its own, because Node's compile cache covers only the files that are loaded after it is enabled.
const { statSync } = require('node:fs')
const { enableCompileCache } = require('node:module')
const { homedir } = require('node:os')

try {
  // Node runs what it finds in the cache, so no other user may write there. That rules out Node's default, a folder in /tmp.
  const { uid, mode } = statSync(homedir())
  if (uid === process.geteuid() && (mode & 0o022) === 0) enableCompileCache?.(`${homedir()}/.cache/swarmctl`)
} catch {
  // Without a home folder, the program only starts slower.
}
import('./swarmctl.mjs')

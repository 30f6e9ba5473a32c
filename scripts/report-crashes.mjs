// The first code of each bundled program. Node would print the line of source that threw, and a line of a bundle is very long.
import { writeSync } from 'node:fs'
import { basename } from 'node:path'

process.on('uncaughtException', (error) => {
  const lines = String(error?.stack ?? error).split('\n', 20)
  const text = lines.map((line) => line.slice(0, 300)).join('\n')
  try {
    writeSync(2, `${basename(import.meta.filename, '.mjs')}: internal error: ${text}\n`)
  } finally {
    process.exit(1)
  }
})

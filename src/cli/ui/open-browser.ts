// Opens the user's browser. The page's address is secret, and every user of a machine can read the arguments of a process. So the browser
// gets the path of a private file instead, which redirects to the page.

import { spawn } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Environment } from '../line/flags.ts'

export function redirectHtml(address: string): string {
  return `<!doctype html><html lang="en"><title>swarmctl</title><meta http-equiv="refresh" content="0;url=${address}"></html>\n`
}

/** @param folder a folder that only the user can read */
export function openBrowser(
  address: string,
  folder: string,
  environment: Environment,
  note: (text: string) => void,
): void {
  const program = opener(environment)
  if (program === undefined) {
    note('There is no display here. Open the address in a browser, if need be through "ssh -L".')
    return
  }
  const file = join(folder, 'open.html')
  writeFileSync(file, redirectHtml(address), { mode: 0o600 })
  const failed = (): void => note(`"${program}" could not open a browser. Open the address yourself.`)
  // The browser gets its own process group, so that Ctrl-C does not end it.
  spawn(program, [file], { env: environment, stdio: 'ignore', detached: true })
    .on('error', failed)
    // Explorer exits with 1 also when it has opened the file.
    .on('exit', (code) => code !== 0 && program !== 'explorer' && failed())
    .unref()
}

function opener({ BROWSER, DISPLAY, WAYLAND_DISPLAY }: Environment): string | undefined {
  if (BROWSER) return BROWSER
  if (process.platform === 'darwin') return 'open'
  if (process.platform === 'win32') return 'explorer'
  return DISPLAY || WAYLAND_DISPLAY ? 'xdg-open' : undefined
}

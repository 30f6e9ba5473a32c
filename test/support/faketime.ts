// The variables with which libfaketime sets a program's clock. Its timers go on as before, as on a machine whose clock is set.

import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'

/** @param time libfaketime's variables that give the time */
export function withFakeTime(time: Readonly<Record<string, string>>): Record<string, string> {
  return { ...time, LD_PRELOAD: libfaketime(), FAKETIME_DONT_FAKE_MONOTONIC: '1', DONT_FAKE_MONOTONIC: '1' }
}

function libfaketime(): string {
  for (const folder of existsSync('/usr/lib') ? readdirSync('/usr/lib') : []) {
    const file = join('/usr/lib', folder, 'faketime/libfaketimeMT.so.1')
    if (existsSync(file)) return file
  }
  throw new Error('libfaketime is missing: apt-get install libfaketime')
}

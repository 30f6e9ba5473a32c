/** Loaded into a process before its program, for profiler.ts: one signal starts V8's profiler, and the next saves the profile. */
import { renameSync, writeFileSync } from 'node:fs'
import { Session } from 'node:inspector'
import { join } from 'node:path'

/** On a virtual machine, V8's default of a millisecond halves the speed. */
const INTERVAL_US = 10_000

const file = join(process.env.SWARMCTL_PROFILES ?? '.', `${process.pid}.cpuprofile`)
const sessions: Session[] = []

process.on('SIGUSR2', () => {
  const running = sessions.pop()
  if (running) {
    running.post('Profiler.stop', (error, result) => {
      writeFileSync(`${file}.new`, JSON.stringify(error ?? result.profile))
      renameSync(`${file}.new`, file)
      running.disconnect()
    })
    return
  }
  const session = new Session()
  session.connect()
  session.post('Profiler.enable')
  session.post('Profiler.setSamplingInterval', { interval: INTERVAL_US })
  session.post('Profiler.start')
  sessions.push(session)
})

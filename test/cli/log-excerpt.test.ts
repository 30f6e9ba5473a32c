// Which lines of a crashed program's log a user gets.

import { spawnSync } from 'node:child_process'
import t from 'tap'
import { logExcerpt } from '../../src/cli/commands/failure/log-excerpt.ts'

const excerpt = (log: string): string => logExcerpt(log.trimEnd().split('\n'), ({ length }) => length <= 10).join('\n')
const JAVA_FRAMES = '\tat org.shop.Main.run(Main.java:12)\n'.repeat(60)
const GOROUTINE =
  '\ngoroutine 7 [running]:\nmain.load(0x0)\n\t/src/main.go:12 +0x1d\ncreated by main.main\n\t/src/main.go:5 +0x2\n'

t.test('the error of Node.js stands above its frames and properties', async (t) => {
  const crash = (code: string): string =>
    excerpt(spawnSync(process.execPath, ['-e', code], { encoding: 'utf8' }).stderr)
  t.match(crash('require("./absent")'), /^Error: Cannot find module/m)
  t.match(crash('throw Object.assign(new TypeError("no db"), Array(40).fill("x"))'), /^TypeError: no db$/m)
})

t.test("Java's outermost and innermost exceptions are shown", async (t) => {
  const causes = ['a.BeanException: pool', 'java.net.ConnectException: refused'].map(
    (one) => `Caused by: ${one}\n${JAVA_FRAMES}\t... 9 more\n`,
  )
  const shown = excerpt(`Exception in thread "main" a.StartException: no start\n${JAVA_FRAMES}${causes.join('')}`)
  t.match(shown, /no start\n…\n.*ConnectException: refused\n\tat /s)
})

t.test("Go's panic stands above all goroutines", async (t) => {
  t.match(
    excerpt(`panic: nil map\n[signal SIGSEGV]\n${GOROUTINE.repeat(30)}exit status 2`),
    /^panic: nil map\n.*main.go:12.*\nexit status 2$/s,
  )
})

t.test('an error that the program has survived does not displace its last lines', async (t) => {
  const last = `${'GET /\n'.repeat(9)}disk full`
  t.equal(excerpt(`a.OldException\n${JAVA_FRAMES}${'GET /\n'.repeat(20)}${last}`), last)
})

// Headless Chromium for tests of the page. A test fails if its page logs an error, or asks any server but its own.

import { readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { AxeResults } from 'axe-core'
import { type BrowserContextOptions, type Browser as Chromium, chromium, type Page } from 'playwright-core'
import type { Test } from 'tap'
import { findProgram } from '../../lab/preflight.ts'

const PROGRAMS = ['chromium-headless-shell', 'chromium', 'chromium-browser', 'google-chrome']
/** It only ends a hang. */
const DEADLINE_MS = 120_000
const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8')

export interface PageOptions extends BrowserContextOptions {
  /** errors in the console that the test provokes, such as /status of 404/ */
  readonly expectedErrors?: RegExp
}

export class Browser {
  readonly #chromium: Chromium

  private constructor(started: Chromium) {
    this.#chromium = started
  }

  /** The browser ends with the test. */
  static async start(t: Pick<Test, 'teardown'>): Promise<Browser> {
    const executablePath = PROGRAMS.map(findProgram).find((path) => path !== undefined)
    if (!executablePath) throw new Error('there is no Chromium in PATH: "make e2e" installs it on Debian')
    const started = await chromium.launch({ executablePath, args: ['--disable-gpu', '--no-proxy-server'] })
    t.teardown(() => started.close())
    return new Browser(started)
  }

  /** Opens the address in a window of its own, which closes with the test. */
  async open(t: Pick<Test, 'teardown'>, address: string, options: PageOptions = {}): Promise<Page> {
    const { expectedErrors, ...settings } = options
    const defaults = { viewport: { width: 1280, height: 800 }, reducedMotion: 'reduce', locale: 'en-US' } as const
    const context = await this.#chromium.newContext({ ...defaults, timezoneId: 'UTC', ...settings })
    context.setDefaultTimeout(DEADLINE_MS)
    const page = await context.newPage()
    const faults: string[] = []
    const isForeign = (url: URL): boolean => url.host !== new URL(address).host
    page.on('pageerror', (error) => faults.push(error.stack ?? error.message))
    page.on('console', (message) => {
      const text = `${message.text()} (${message.location().url})`
      if (message.type() === 'error' && !expectedErrors?.test(text)) faults.push(text)
    })
    page.on('websocket', (socket) => isForeign(new URL(socket.url())) && faults.push(`opened ${socket.url()}`))
    await context.route(isForeign, (route) => {
      faults.push(`asked for ${route.request().url()}`)
      return route.abort()
    })
    t.teardown(async () => {
      const seen = [...faults]
      await context.close()
      if (seen.length > 0) throw new Error(`the page has faults:\n${seen.join('\n')}`)
    })
    await page.goto(address)
    return page
  }
}

/** What axe finds in the page as it stands, in the light and in the dark scheme. */
export async function violations(page: Page): Promise<readonly string[]> {
  if (!(await page.evaluate('"axe" in window'))) await page.evaluate(AXE)
  const found: string[] = []
  for (const colorScheme of ['dark', 'light'] as const) {
    await page.emulateMedia({ colorScheme })
    const results: AxeResults = await page.evaluate('axe.run({ resultTypes: ["violations"] })')
    for (const { id, nodes } of results.violations)
      for (const { html, failureSummary } of nodes) found.push(`${colorScheme}, ${id}: ${html}: ${failureSummary}`)
  }
  return found
}

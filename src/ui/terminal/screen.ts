// The terminal emulator. This file is the entry point of a separate bundle, which the page loads only when somebody opens a terminal.

import '@xterm/xterm/css/xterm.css'
import { FitAddon } from '@xterm/addon-fit'
import { Terminal } from '@xterm/xterm'
import type { TerminalSize } from '../../api/page/protocol.ts'

export interface ScreenEvents {
  readonly onInput: (bytes: Uint8Array<ArrayBuffer>) => void
  readonly onResize: (size: TerminalSize) => void
}

export interface Screen {
  size(): TerminalSize
  write(bytes: Uint8Array): void
  /** Disables input. The text stays visible, and can be selected. */
  end(): void
}

/** A WebSocket cannot slow its sender down, so output beyond this backlog is skipped. */
const BACKLOG_BYTES_MAX = 8 * 2 ** 20
/** The most input in one message. A long paste is split, because `swarmctl ui` limits the size of a message. */
const INPUT_BYTES_MAX = 2 ** 15

/** The screen fills the element, takes its font and colours, and lasts until the signal aborts. */
export function openScreen(element: HTMLElement, { onInput, onResize }: ScreenEvents, signal: AbortSignal): Screen {
  const { fontFamily, color, backgroundColor } = getComputedStyle(element)
  const terminal = new Terminal({
    fontFamily,
    fontSize: 13,
    lineHeight: 1.2,
    theme: { foreground: color, background: backgroundColor },
    minimumContrastRatio: 4.5,
    scrollback: 5_000,
    screenReaderMode: true,
  })
  const fit = new FitAddon()
  terminal.loadAddon(fit)
  terminal.open(element)
  fit.fit()
  terminal.focus()
  const size = (): TerminalSize => ({ columns: terminal.cols, rows: terminal.rows })
  const send = (bytes: Uint8Array<ArrayBuffer>): void => {
    for (let at = 0; at < bytes.length; at += INPUT_BYTES_MAX) onInput(bytes.subarray(at, at + INPUT_BYTES_MAX))
  }
  terminal.onData((text) => send(new TextEncoder().encode(text)))
  onTextWithoutKey(element, (text) => terminal.input(text), signal)
  terminal.onBinary((text) => send(Uint8Array.from(text, (character) => character.charCodeAt(0))))
  terminal.onResize(() => onResize(size()))
  // A key for which this returns false is left to the browser.
  terminal.attachCustomKeyEventHandler(
    ({ key, shiftKey }) => !terminal.options.disableStdin && !(key === 'Tab' && shiftKey),
  )
  const resizes = new ResizeObserver(() => fit.fit())
  resizes.observe(element)
  signal.addEventListener('abort', () => {
    resizes.disconnect()
    terminal.dispose()
  })
  let backlogBytes = 0
  return {
    size,
    write(bytes) {
      if (backlogBytes > BACKLOG_BYTES_MAX) return
      backlogBytes += bytes.length
      terminal.write(bytes, () => {
        backlogBytes -= bytes.length
      })
    },
    end() {
      terminal.options.disableStdin = true
    },
  }
}

/** Emoji pickers and dictation insert text without a key, and xterm ignores such text in its mode for screen readers. */
function onTextWithoutKey(element: HTMLElement, onText: (text: string) => void, signal: AbortSignal): void {
  let isAfterKey = false
  const listen = (event: Event): void => {
    if (event instanceof InputEvent && event.inputType === 'insertText' && event.data && !isAfterKey) onText(event.data)
    isAfterKey = event.type === 'keydown'
  }
  for (const type of ['keydown', 'keyup', 'blur', 'input'])
    element.addEventListener(type, listen, { capture: true, signal })
}

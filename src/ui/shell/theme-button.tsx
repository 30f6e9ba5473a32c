// Switches between light and dark. Without a choice, the page follows the system.

import type { VNode } from 'preact'
import { useLayoutEffect, useState } from 'preact/hooks'
import { Icon } from '../parts/icon.tsx'

const KEY = 'theme'

export function ThemeButton(): VNode {
  const [theme, setTheme] = useState(() => sessionStorage.getItem(KEY) ?? '')
  useLayoutEffect(() => {
    document.documentElement.style.colorScheme = theme
    sessionStorage.setItem(KEY, theme)
  }, [theme])
  const toggle = (): void => {
    const isDark = theme === '' ? matchMedia('(prefers-color-scheme: dark)').matches : theme === 'dark'
    setTheme(isDark ? 'light' : 'dark')
  }
  return (
    <button type="button" class="plain" aria-label="Switch between light and dark" onClick={toggle}>
      <Icon name="theme" />
    </button>
  )
}

// The navigation: overview, stacks and services, each with its state. On a phone it folds into a menu.

import type { VNode } from 'preact'
import { useEffect, useLayoutEffect, useState } from 'preact/hooks'
import type { OverviewService } from '../../api/observe/overview.ts'
import { countText } from '../../lib/text/count-text.ts'
import { useCluster } from '../client/use-cluster.ts'
import { serviceCondition, type Tone, toneOf } from '../model/conditions.ts'
import { linkTo, OVERVIEW_LINK, type Place } from '../model/place.ts'
import { serviceNamed, servicesOf, shortName, stackNames } from '../model/snapshot.ts'
import { Icon, type IconName } from '../parts/icon.tsx'
import { JumpButton } from './jump.tsx'

interface SidebarProps {
  readonly place: Place
  readonly isLive: boolean
  readonly onSkip: () => void
}

/** Maximum number of stacks, or of services, in one list of the sidebar. The user finds the others with the search. */
const LINKS_MAX = 40

export function Sidebar({ place, isLive, onSkip }: SidebarProps): VNode {
  const { snapshot, status, user, session } = useCluster()
  const [isOpen, setOpen] = useState(false)
  useEffect(() => setOpen(false), [place])
  const problems = status.value?.Problems ?? []
  const openStack =
    place.view === 'overview' ? '' : place.view === 'stack' ? place.name : serviceNamed(snapshot, place.name)?.Stack
  const loose = servicesOf(snapshot, '')
  return (
    <header class={isOpen ? 'sidebar open' : 'sidebar'}>
      <button type="button" class="skip" onClick={onSkip}>
        Skip to the content
      </button>
      <div class="brand">
        <img src="icon.svg" alt="" width={26} height={26} />
        <div>
          <strong>swarmctl</strong>
          <span title={session.connection}>{session.connection}</span>
        </div>
        <button
          type="button"
          class="plain menu"
          aria-label="Menu"
          aria-expanded={isOpen}
          onClick={() => setOpen(!isOpen)}
        >
          <Icon name={isOpen ? 'close' : 'menu'} />
        </button>
      </div>
      <JumpButton />
      <nav aria-label="Views">
        <a class="entry" href={OVERVIEW_LINK} aria-current={place.view === 'overview' && 'page'}>
          <Icon name="overview" />
          <span class="name">Overview</span>
          {problems.length > 0 && (
            <span class={`count ${toneOf(problems)}`} role="img" aria-label={countText(problems.length, 'problem')}>
              {problems.length}
            </span>
          )}
        </a>
        {snapshot.services.size > loose.length && <h2>Stacks</h2>}
        <ul>
          {stackNames(snapshot)
            .filter((stack, index) => index < LINKS_MAX || stack === openStack)
            .map((stack) => (
              <li key={stack}>
                <Link
                  link={linkTo('stack', stack)}
                  name={stack}
                  icon="stack"
                  tone={toneOf(problems.filter(({ Stack }) => Stack === stack))}
                />
                {stack === openStack && <ServiceLinks services={servicesOf(snapshot, stack)} />}
              </li>
            ))}
        </ul>
        {loose.length > 0 && <h2>Other services</h2>}
        <ServiceLinks services={loose} />
      </nav>
      <div class="user">
        <div>
          <strong>{user.As ?? (user.Name || 'local user')}</strong>
          <span>
            {user.Role} · <span class={isLive ? 'dot good' : 'dot critical'} /> {isLive ? 'live' : 'not live'}
          </span>
        </div>
        <ThemeButton />
      </div>
    </header>
  )
}

function ServiceLinks({ services }: { readonly services: readonly OverviewService[] }): VNode {
  const problems = useCluster().status.value?.Problems ?? []
  return (
    <ul>
      {services.slice(0, LINKS_MAX).map((service) => (
        <li key={service.ID}>
          <Link
            link={linkTo('service', service.Name)}
            name={shortName(service.Name, service.Stack)}
            icon="service"
            tone={serviceCondition(service, problems).tone}
          />
        </li>
      ))}
    </ul>
  )
}

interface LinkProps {
  readonly link: string
  readonly name: string
  readonly icon: IconName
  readonly tone: Tone
}

function Link({ link, name, icon, tone }: LinkProps): VNode {
  return (
    <a class="entry" href={link} aria-current={link === location.hash && 'page'}>
      <Icon name={icon} />
      <span class="name">{name}</span>
      {tone !== 'good' && tone !== 'idle' && (
        <span class={`mark ${tone}`} role="img" aria-label={tone}>
          <Icon name={tone} />
        </span>
      )}
    </a>
  )
}

const THEME_KEY = 'theme'

/** Switches between light and dark. Without a choice, the page follows the system. */
function ThemeButton(): VNode {
  const [theme, setTheme] = useState(() => sessionStorage.getItem(THEME_KEY) ?? '')
  useLayoutEffect(() => {
    document.documentElement.style.colorScheme = theme
    sessionStorage.setItem(THEME_KEY, theme)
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

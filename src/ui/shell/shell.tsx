// The page's outer frame. It connects to the cluster, and shows the navigation and the view that the URL selects.

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import type { StatusJson } from '../../api/observe/problems.ts'
import type { PageSession } from '../../api/page/protocol.ts'
import type { WhoamiJson } from '../../api/rbac/user-json.ts'
import { errorMessage } from '../../lib/errors.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { ActionHost } from '../actions/action-button.tsx'
import { ClusterContext, type Followed, useCluster, useSnapshot } from '../client/use-cluster.ts'
import { getJson, type Loaded, useJson } from '../client/use-json.ts'
import { OVERVIEW_LINK, type Place, placeOf } from '../model/place.ts'
import { serviceNamed, servicesOf } from '../model/snapshot.ts'
import { sentenceText } from '../model/texts.ts'
import { NodeView } from '../node/node-view.tsx'
import { Overview } from '../overview/overview.tsx'
import { Ago } from '../parts/ago.tsx'
import { Icon } from '../parts/icon.tsx'
import { PageHead } from '../parts/page-head.tsx'
import { ProblemList } from '../parts/problem-list.tsx'
import { ServiceView } from '../service/service-view.tsx'
import { StackView } from '../stack/stack-view.tsx'
import { Sidebar } from './sidebar.tsx'

const STATUS_EVERY_MS = 4_000
const RIGHTS_EVERY_MS = 30_000

export function Shell(): VNode {
  const { snapshot, lost } = useSnapshot()
  const status = useJson<StatusJson>('/swarmd/status', STATUS_EVERY_MS, snapshot)
  // A change of the user's rights ends the snapshot's stream, so the rights are read again when the stream ends or resumes.
  const user = useJson<WhoamiJson>('/swarmd/whoami', RIGHTS_EVERY_MS, lost === undefined)
  const session = useSession()
  const main = useRef<HTMLElement>(null)
  const place = usePlace(() => {
    main.current?.focus()
    scrollTo(0, 0)
  })
  if (!snapshot || !user.value || !session.value) {
    return <Start error={lost?.reason ?? user.error ?? session.error} />
  }
  return (
    <ClusterContext.Provider value={{ snapshot, isLive: !lost, status, user: user.value, session: session.value }}>
      <ActionHost>
        <Sidebar place={place} isLive={!lost} onSkip={() => main.current?.focus()} />
        <main ref={main} tabIndex={-1} class={lost && 'stale'}>
          {lost && <Lost lost={lost} />}
          <View key={location.hash} place={place} />
        </main>
      </ActionHost>
    </ClusterContext.Provider>
  )
}

function View({ place }: { readonly place: Place }): VNode {
  const { snapshot, status } = useCluster()
  if (place.view === 'overview') return <Overview />
  const { view, name } = place
  const service = view === 'service' ? serviceNamed(snapshot, name) : undefined
  if (service) return <ServiceView key={service.ID} service={service} />
  const node = view === 'node' ? snapshot.nodes.get(name) : undefined
  if (node) return <NodeView node={node} />
  const services = view === 'stack' ? servicesOf(snapshot, name) : []
  if (services.length > 0) return <StackView stack={name} services={services} />
  return (
    <>
      <PageHead title={name} parents={[{ name: 'Overview', link: OVERVIEW_LINK }]} />
      <p class="card empty">You can see no {view} of this name. It may have been removed.</p>
      <ProblemList problems={status.value?.Problems.filter((problem) => problem.Object.Name === name) ?? []} />
    </>
  )
}

function Start({ error }: { readonly error: string | undefined }): VNode {
  return (
    <main class="start">
      <img src="icon.svg" alt="" width={44} height={44} />
      <h1>{error === undefined ? 'Connecting…' : 'The cluster does not answer'}</h1>
      <p role="status">{error}</p>
    </main>
  )
}

function Lost({ lost: { reason, sinceMs } }: { readonly lost: NonNullable<Followed['lost']> }): VNode {
  return (
    <p class="notice critical lost">
      <Icon name="critical" />
      <span>
        <span role="alert">
          <strong>This picture is not live.</strong> {sentenceText(reason)}
        </span>{' '}
        Last contact: <Ago time={formatTime(sinceMs)} />. The page keeps trying.
      </span>
    </p>
  )
}

function usePlace(onMove: () => void): Place {
  const [place, setPlace] = useState(() => placeOf(location.hash))
  useEffect(() => {
    const move = (): void => {
      setPlace(placeOf(location.hash))
      onMove()
    }
    addEventListener('hashchange', move)
    return () => removeEventListener('hashchange', move)
  }, [])
  return place
}

function useSession(): Loaded<PageSession> {
  const [session, setSession] = useState<Loaded<PageSession>>({})
  useEffect(() => {
    getJson<PageSession>('session', new AbortController().signal).then(
      (value) => setSession({ value }),
      (error: unknown) => setSession({ error: errorMessage(error) }),
    )
  }, [])
  return session
}

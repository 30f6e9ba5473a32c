// The views of the page and their addresses. An address is the URL's fragment, so that the server has one page only.

/** For a node, `name` is its id, because a machine that has rejoined has the same name as its old node. */
export type Place = { readonly view: 'overview' } | { readonly view: NamedView; readonly name: string }

type NamedView = 'stack' | 'service' | 'node'

export const OVERVIEW_LINK = '#/'

export function linkTo(view: NamedView, name: string): string {
  return `#/${view}/${encodeURIComponent(name)}`
}

/** An unknown or damaged address leads to the overview. */
export function placeOf(fragment: string): Place {
  const [, view, name = ''] = /^#\/(stack|service|node)\/([^/]+)$/.exec(fragment) ?? []
  if (view !== 'stack' && view !== 'service' && view !== 'node') return { view: 'overview' }
  try {
    return { view, name: decodeURIComponent(name) }
  } catch {
    return { view: 'overview' }
  }
}

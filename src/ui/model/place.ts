// The views of the page and their addresses. An address is the URL's fragment, so that the server has one page only.

export type Place = { readonly view: 'overview' } | { readonly view: 'stack' | 'service'; readonly name: string }

export const OVERVIEW_LINK = '#/'

export function linkTo(view: 'stack' | 'service', name: string): string {
  return `#/${view}/${encodeURIComponent(name)}`
}

/** An unknown or damaged address leads to the overview. */
export function placeOf(fragment: string): Place {
  const [, view, name = ''] = /^#\/(stack|service)\/([^/]+)$/.exec(fragment) ?? []
  if (view !== 'stack' && view !== 'service') return { view: 'overview' }
  try {
    return { view, name: decodeURIComponent(name) }
  } catch {
    return { view: 'overview' }
  }
}

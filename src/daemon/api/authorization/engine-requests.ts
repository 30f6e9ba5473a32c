// The rows of the request table for requests that go to an engine. Requests without a row are allowed only to admins.

import type { RequestName } from '../http/request-name.ts'

export const ENGINE_REQUESTS: readonly RequestName[] = [
  { method: 'GET', path: '/containers/{id}/logs', action: 'logs', object: 'container' },
  { method: 'GET', path: '/containers/{id}/stats', action: 'read', object: 'container' },
  { method: 'POST', path: '/containers/{id}/exec', action: 'exec', object: 'container', recorded: true },
  { method: 'POST', path: '/exec/{id}/start', action: 'exec', object: 'exec', recorded: true },
  { method: 'POST', path: '/exec/{id}/resize', action: 'exec', object: 'exec' },
  { method: 'GET', path: '/exec/{id}/json', action: 'exec', object: 'exec' },
  { method: 'POST', path: '/containers/{id}/attach', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/containers/{id}/attach/ws', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/containers/{id}/archive', action: 'administer', object: 'container', recorded: true },
  { method: 'PUT', path: '/containers/{id}/archive', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/containers/{id}/export', action: 'administer', object: 'container', recorded: true },
  { method: 'GET', path: '/images/{id}/json', action: 'read', object: 'image' },
  { method: 'GET', path: '/images/get', action: 'administer', object: 'image', recorded: true },
  { method: 'GET', path: '/images/{id}/get', action: 'administer', object: 'image', recorded: true },
]

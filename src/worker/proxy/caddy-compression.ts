// Compresses the responses of tasks. Caddy's encoder delays the headers of every response that passes it, even one that it does not
// compress. So the proxy checks the task's response headers first, and uses the encoder only if they match.

const TYPES: readonly string[] = [
  ...['html', 'css', 'plain', 'javascript', 'csv', 'markdown', 'calendar', 'vtt', 'x-'].map((type) => `text/${type}*`),
  ...['json', 'javascript', 'x-javascript', 'xml', 'wasm'].map((type) => `application/${type}*`),
  ...['*+json*', '*+xml*', 'text/xml*', 'font/ttf*', 'font/otf*', 'image/x-icon*', 'image/vnd.microsoft.icon*'],
]

/** Restores the task's ETag. The encoder adds a suffix, and the task would not recognise that tag in If-Match or If-Range. */
const KEEP_ETAG = {
  handler: 'headers',
  response: { require: { headers: { Etag: [] } }, set: { Etag: ['{http.reverse_proxy.header.Etag}'] } },
} as const

const ENCODE = {
  handler: 'encode',
  encodings: { zstd: {}, gzip: {} },
  prefer: ['zstd', 'gzip'],
  match: { headers: { 'Content-Type': [] } },
} as const

/** The `handle_response` entries that make a reverse proxy compress. Status 206 is left out: its range refers to uncompressed bytes. */
export const COMPRESSION: readonly object[] = [
  {
    match: {
      status_code: [200, 201, 202, 203, 207, 4, 5],
      headers: { 'Content-Type': TYPES, 'Content-Encoding': null },
    },
    routes: [
      { match: [{ not: [{ method: ['HEAD'] }] }], handle: [KEEP_ETAG, ENCODE] },
      { handle: [{ handler: 'copy_response' }] },
    ],
  },
]

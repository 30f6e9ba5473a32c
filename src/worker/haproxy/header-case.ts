// HAProxy writes the names of headers in lower case. Some programs know only the usual spelling, which it restores for these names.

const list = (text: string): readonly string[] => text.trim().split(/\s+/)

export const USUAL_HEADERS: readonly string[] = list(`
  Accept Accept-Charset Accept-Encoding Accept-Language Accept-Ranges Age Allow Authorization Cache-Control Connection
  Access-Control-Allow-Credentials Access-Control-Allow-Headers Access-Control-Allow-Methods Access-Control-Allow-Origin
  Access-Control-Expose-Headers Access-Control-Max-Age Access-Control-Request-Headers Access-Control-Request-Method
  Content-Disposition Content-Encoding Content-Language Content-Length Content-Location Content-Md5 Content-Range
  Content-Security-Policy Content-Type Cookie Date Depth Destination Etag Expect Expires Host Idempotency-Key If-Match
  If-Modified-Since If-None-Match If-Range If-Unmodified-Since Last-Modified Link Location Origin Overwrite Pragma Range Referer
  Remote-Email Remote-Groups Remote-Name Remote-User Retry-After Sec-WebSocket-Accept Sec-WebSocket-Extensions Sec-WebSocket-Key
  Sec-WebSocket-Protocol Sec-WebSocket-Version Server Set-Cookie Soapaction Strict-Transport-Security Stripe-Signature Trailer
  Transfer-Encoding Upgrade User-Agent Vary Via Www-Authenticate X-Api-Key X-Auth-Token X-Content-Type-Options X-Csrf-Token
  X-Forwarded-For X-Forwarded-Host X-Forwarded-Method X-Forwarded-Port X-Forwarded-Prefix X-Forwarded-Proto X-Forwarded-Uri
  X-Forwarded-User X-Frame-Options X-Github-Event X-Hub-Signature X-Hub-Signature-256 X-Real-Ip X-Request-Id X-Requested-With
`)

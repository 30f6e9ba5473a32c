// The upgrades of rolling.test.ts, for a cluster that skips the last release.

process.env.ROLLING_FROM = 'bf112e0'
await import('./rolling.test.ts')

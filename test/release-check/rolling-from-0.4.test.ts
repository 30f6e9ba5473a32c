// The upgrades of rolling.test.ts, for a cluster of 0.4.0 that skips releases.

process.env.ROLLING_FROM = '6c5a123'
await import('./rolling.test.ts')

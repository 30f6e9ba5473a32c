// The upgrades of rolling.test.ts, for a cluster of 0.7.0 that skips releases.

process.env.ROLLING_FROM = '730416e'
await import('./rolling.test.ts')

// The upgrades of rolling.test.ts, for a cluster of 0.6.0 that skips releases.

process.env.ROLLING_FROM = 'f0481de'
await import('./rolling.test.ts')

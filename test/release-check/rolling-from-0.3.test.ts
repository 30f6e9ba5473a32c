// The upgrades of rolling.test.ts, for a cluster of 0.3.0 that skips releases.

process.env.ROLLING_FROM = '6ee9a00'
await import('./rolling.test.ts')

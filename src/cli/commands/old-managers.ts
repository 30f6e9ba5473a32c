// Former managers know nothing of a cluster that was restored or forced without them.

export const OLD_MANAGERS = `If old managers return, start them one at a time, and run "swarmctl swarm rejoin" on each before the next.
A majority of them would go on as a second cluster, and start its databases on old data.`

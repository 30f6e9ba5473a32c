#!/bin/bash
# Starts a whole node, and prints what `status` and `network check` say. Run it in user, network, mount and pid namespaces of its own.
#   user-namespace-node.sh NODE FOLDER
set -u
node=$1 folder=$2
mount -t tmpfs tmpfs /run
# The engine could not give its socket to the group docker, which has no id in this namespace.
cp -r /etc /run/etc 2>/dev/null
sed -i /^docker:/d /run/etc/group
mount --bind /run/etc /etc
ip link set lo up
ip link add eth0 type veth peer name other
ip addr add 192.0.2.50/24 dev eth0
ip link set eth0 up
ip link set other up

dockerd --data-root "$folder/engine" -s vfs -H "unix://$folder/docker.sock" -G root >"$folder/engine.log" 2>&1 &
"$node" dist/swarmd.mjs --engine="unix://$folder/docker.sock" --host="unix://$folder/swarmd.sock" --data-root="$folder/swarmd" >&2 &
swarmctl() { "$node" dist/swarmctl.mjs -H "unix://$folder/swarmd.sock" "$@" 2>&1; }

until swarmctl node ls >/dev/null || swarmctl swarm init --advertise-addr 192.0.2.50 >&2; do sleep 1; done
until swarmctl status | grep 'user namespace'; do sleep 1; done
echo '--- network check'
swarmctl network check

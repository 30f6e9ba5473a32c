# An etcd cluster of three members, which find each other by their host names. Each keeps its data in a volume of its own. A member is
# healthy only while it reaches a majority, so an update replaces the next member only when the last one is back in the cluster.
#
#   swarmctl stack deploy -c compose-examples/etcd.yml kv
#   swarmctl exec kv_etcd.1 -- etcdctl put greeting hello
#   swarmctl exec kv_etcd.2 -- etcdctl get greeting
#
# Other services of the stack reach it at http://etcd:2379. It asks for no password, so do not publish its ports.
services:
  etcd:
    image: ${ETCD_IMAGE:-quay.io/coreos/etcd:v3.5.21}
    hostname: etcd-{{.Task.Slot}}
    environment:
      ETCD_NAME: etcd-{{.Task.Slot}}
      ETCD_DATA_DIR: /var/lib/etcd
      ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_INITIAL_ADVERTISE_PEER_URLS: http://etcd-{{.Task.Slot}}:2380
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd-{{.Task.Slot}}:2379
      ETCD_INITIAL_CLUSTER: etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-3=http://etcd-3:2380
    volumes: ["data:/var/lib/etcd"]
    healthcheck:
      test: [CMD, etcdctl, endpoint, health]
      interval: 5s
      timeout: 10s
      start_period: 2m
    deploy:
      replicas: 3
      update_config:
        parallelism: 1
        failure_action: rollback

volumes:
  data:
    name: "{{.Service.Name}}-{{.Task.Slot}}"

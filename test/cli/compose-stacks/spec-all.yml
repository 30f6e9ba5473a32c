name: everything
x-swarmctl: {rollback_on_failure: false, keep_scale: true, mounts: {./data: data}, volumes: {./data: dir-data}}
services:
  app:
    image: a
    annotations: {a: b}
    attach: false
    blkio_config:
      weight: 300
      weight_device: [{path: /dev/sda, weight: 400}]
      device_read_bps: [{path: /dev/sda, rate: 12mb}]
      device_read_iops: [{path: /dev/sda, rate: 120}]
      device_write_bps: [{path: /dev/sda, rate: 1024k}]
      device_write_iops: [{path: /dev/sda, rate: 30}]
    build: {context: ., additional_contexts: [a=b], args: [a=b], cache_from: [a], cache_to: [b], dockerfile: D, dockerfile_inline: FROM x, entitlements: [a], extra_hosts: [a=1.1.1.1], isolation: default, labels: [a=b], network: host, no_cache: true, no_cache_filter: [a], platforms: [linux/amd64], privileged: true, provenance: true, pull: true, sbom: true, secrets: [{source: s, target: t, uid: "1", gid: "1", mode: 0400}], shm_size: 1m, ssh: [default], tags: [a], target: t, ulimits: {nofile: {soft: 1, hard: 2}}}
    cgroup: private
    cpu_count: 2
    cpu_percent: 50
    cpu_period: 50ms
    cpu_quota: 25ms
    cpu_rt_period: 1000
    cpu_rt_runtime: 900
    cpu_shares: 512
    cpuset: 0-1
    depends_on: {db: {condition: service_healthy, restart: true, required: true}, setup: {condition: service_completed_successfully}}
    develop: {watch: [{path: ., action: sync}]}
    device_cgroup_rules: ["c 1:3 mr"]
    devices: [{source: /dev/a, target: /dev/b, permissions: rw}]
    deploy: {resources: {reservations: {devices: [{capabilities: [tpu], count: 1, driver: d, options: {a: b}}, {capabilities: [x], device_ids: ["0"]}]}}}
    dns_opt: [ndots:2]
    env_file: [{path: files/app.env, required: true, format: raw}]
    extra_hosts: {a: [1.1.1.1, 2.2.2.2]}
    gpus: [{capabilities: [gpu], driver: nvidia, options: {a: b}, count: 2}, {device_ids: [GPU-1]}]
    group_add: [1000, wheel]
    healthcheck: {test: a, start_interval: 1s}
    label_file: files/labels.env
    mem_swappiness: 10
    memswap_limit: 2g
    mem_limit: 1g
    networks: {default: {priority: 1, gw_priority: 2, ipv4_address: 10.1.0.9}}
    oom_kill_disable: false
    oom_score_adj: 100
    ports: [{target: 80, published: "8080", host_ip: 127.0.0.1, name: web, app_protocol: http}]
    pull_policy: always
    pull_refresh_after: 1h
    runtime: runc
    storage_opt: {size: 10G}
    userns_mode: host
    uts: host
    volumes:
      - {type: bind, source: /a, target: /a, bind: {create_host_path: true, recursive: readonly}, read_only: true}
      - {type: volume, source: v, target: /v, volume: {labels: [a=b], subpath: s, nocopy: true}}
      - {type: image, source: img, target: /i, image: {subpath: s}}
      - {type: tmpfs, target: /t, tmpfs: {size: 1m, mode: "1777"}}
  bridged: {image: a, network_mode: bridge, mac_address: "02:42:ac:11:00:09"}
  extended: {extends: {service: db, file: spec-all-base.yml}}
  db: {image: a}
  with-profile: {image: a, profiles: [a]}
  setup: {image: a, deploy: {mode: replicated-job}}
networks: {default: {enable_ipv4: true, enable_ipv6: true, ipam: {driver: default, config: [{subnet: 10.1.0.0/24, ip_range: 10.1.0.0/25, gateway: 10.1.0.1, aux_addresses: {a: 10.1.0.2}}], options: {a: b}}}}
volumes: {v: {}}
secrets: {s: {environment: PORT}}
configs: {c: {content: "a"}, e: {environment: PORT}}
include: [{path: [files/extra.yml], project_directory: files, env_file: [files/app.env]}]

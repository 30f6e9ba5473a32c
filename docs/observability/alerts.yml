# Alert rules for Prometheus (`rule_files:`). Rules about the cluster use the values of all managers, so one that answers is enough.
# Each description says what the alert means or where to look.
groups:
  - name: swarmctl-services
    rules:
      # swarmctl_problem is the list of `swarmctl status`. It already waits out a normal start or update, so these rules need no `for`.
      - alert: SwarmReplicasMissing
        expr: max by (object, stack, severity) (swarmctl_problem{kind="replicas-missing"})
        annotations:
          summary: Service {{ $labels.object }} runs fewer replicas than it should
          description: "`swarmctl why {{ $labels.object }}` says why."
      - alert: SwarmCrashLoop
        expr: max by (object, stack, severity) (swarmctl_problem{kind="crash-loop"})
        annotations:
          summary: The tasks of service {{ $labels.object }} keep failing
          description: "`swarmctl why {{ $labels.object }}` shows the cause and the last lines."
      - alert: SwarmRouteFailing
        expr: max by (object, stack, severity) (swarmctl_problem{kind="route-failing"})
        annotations:
          summary: A route of service {{ $labels.object }} keeps answering with 5xx
          description: "`swarmctl route logs --status 5xx {{ $labels.object }}` shows the requests."
      - alert: SwarmOutOfMemory
        expr: max by (service, stack) (increase(swarmctl_service_oom_kills_total[15m])) > 0
        labels: { severity: warning }
        annotations:
          summary: The kernel has killed a task of service {{ $labels.service }} for memory
          description: "`swarmctl service ps {{ $labels.service }}` shows the limit."
      - alert: SwarmUpdatePaused
        expr: max by (service, stack) (swarmctl_service_update_state{state=~"paused|rollback_paused"})
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The update of service {{ $labels.service }} is paused
          description: "`swarmctl why {{ $labels.service }}` names the task that has failed."
  - name: swarmctl-cluster
    rules:
      - alert: SwarmHasNoLeader
        expr: max(swarm_manager_leader) == 0 or absent(swarm_manager_leader)
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: No manager leads the swarm
          description: Running containers continue, but nothing can be created, changed or replaced. Check that a majority of the managers is up.
      - alert: SwarmManagerUnreachable
        expr: min by (node_id) (swarmctl_raft_peer_reachable) == 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The leader cannot reach manager {{ $labels.node_id }}
      - alert: SwarmQuorumAtRisk
        expr: 1 + sum(max by (node_id) (swarmctl_raft_peer_reachable)) <= floor(max(swarmctl_raft_members{kind="voter"}) / 2) + 1 and max(swarmctl_raft_members{kind="voter"}) > 2
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The loss of one more manager ends the majority
      - alert: SwarmLeaderChangesOften
        expr: max(increase(swarmctl_raft_leader_changes_total[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: The managers elect a new leader too often
          description: Check for slow disks (swarmctl_raft_fsync_latency_seconds), busy machines (swarmctl_event_loop_delay_p99_seconds) and the network between managers.
      - alert: SwarmNodeDown
        expr: max by (node, node_id) (swarmctl_node_state{state="down", availability!="drain"})
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: Node {{ $labels.node }} is down
          description: Its tasks move to other nodes. Drain it if it stays off, or remove it if it is gone for good.
      - alert: SwarmManyNodesSilent
        expr: max by (object, stack, severity) (swarmctl_problem{kind="nodes-silent"})
        annotations:
          summary: Many nodes are silent, and the leader waits before it replaces their tasks
          description: "`swarmctl node ls` shows them as Unknown."
      - alert: SwarmTasksPending
        expr: max(swarm_manager_tasks_total{state="pending"}) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "No node fits for {{ $value }} tasks"
          description: "`swarmctl service ps` shows for each task how many nodes each filter refused."
      - alert: SwarmLoopStuck
        expr: max by (loop) (swarmctl_loop_problems) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: The {{ $labels.loop }} makes no progress with {{ $value }} objects
      - alert: SwarmNetworkNearlyFull
        expr: max by (network, subnet) (swarmctl_network_addresses_used / swarmctl_network_addresses_usable) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: Network {{ $labels.network }} ({{ $labels.subnet }}) has few addresses left
  - name: swarmctl-node
    rules:
      - alert: SwarmNodeNotReady
        expr: swarmctl_ready == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: swarmd on {{ $labels.instance }} is not ready
          description: GET /readyz on that node returns the reasons.
      - alert: SwarmEngineDown
        expr: swarmctl_engine_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: The Docker Engine on {{ $labels.instance }} does not answer
      - alert: SwarmDataPlaneDown
        expr: swarmctl_data_plane_up == 0 and on (instance) swarmctl_session
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: swarmd-net on {{ $labels.instance }} does not answer
          description: Traffic continues, but the node ignores changes of tasks and services and does not answer names.
      - alert: SwarmDataPlaneProblem
        expr: swarmctl_data_plane_problems > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: A network or published port does not work on {{ $labels.instance }}
          description: "`swarmctl node inspect` names the problem."
      - alert: SwarmDataPlaneDrifts
        expr: increase(swarmctl_data_plane_repairs_total[15m]) > 20
        labels: { severity: warning }
        annotations:
          summary: A program on {{ $labels.instance }} keeps changing the swarm's interfaces or rules
          description: Look for a firewall manager that flushes nftables, another network driver, or a script. The log of swarmd-net names each repair.
      - alert: SwarmCertificateExpires
        expr: swarmctl_certificate_expiry_seconds < 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}
          description: Nodes renew their certificates much earlier, so renewal fails. See the log of swarmd. Do not use this rule with `--cert-expiry` below two weeks.
      - alert: SwarmWebCertificateNotRenewed
        # A certificate that lives for less than a week is late only on its last day.
        expr: >-
          max by (host) (swarmctl_web_certificate_failures) > 2
          or min by (host) (swarmctl_web_certificate_expiry_seconds) < 86400
          or min by (host) (swarmctl_web_certificate_expiry_seconds) < 7 * 86400
          and max by (host) (max_over_time(swarmctl_web_certificate_expiry_seconds[7d])) >= 7 * 86400
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: The host {{ $labels.host }} gets no new certificate
          description: "`swarmctl route inspect {{ $labels.host }}` says why."
      - alert: SwarmDiskNearlyFull
        expr: swarmctl_data_root_free_bytes / swarmctl_data_root_size_bytes < 0.05 or swarmctl_data_root_free_bytes < 512 * 1024 * 1024
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: The disk of swarmd's state on {{ $labels.instance }} is nearly full
      - alert: SwarmManagerRefusesWrites
        expr: swarmctl_writes_refused == 1
        for: 30s
        labels: { severity: critical }
        annotations:
          summary: Manager {{ $labels.instance }} refuses writes because its disk is nearly full
          description: The other managers continue. If all managers are short of disk, nothing can be created. See "Free disk space" in docs/guides/maintenance.md.
      - alert: SwarmDiskPressure
        expr: swarmctl_disk_pressure == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} is short of disk and gets no new tasks"
          description: "`swarmctl node inspect` names the disk. The cluster setting io.swarmctl.clean-up.on-pressure removes unused images automatically."
      - alert: SwarmNoBackup
        expr: swarmctl_backup_problem == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Manager {{ $labels.instance }} writes no backups
          description: "`swarmctl why NODE` says why. See docs/guides/backup.md."
      - alert: SwarmVolumeProblem
        expr: max by (volume, node) (swarmctl_volume_problem) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: Volume {{ $labels.volume }} on {{ $labels.node }} is missing, has diverged, or cannot be copied or moved
          description: "`swarmctl volume check` says why. See docs/reference/volumes.md."
      - alert: SwarmReleaseFailed
        expr: max by (stack) (swarmctl_release_state{state="failed"}) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: The newest release of stack {{ $labels.stack }} has failed
          description: "`swarmctl stack inspect STACK` says why. See docs/guides/deploy.md."
      - alert: SwarmJobFailed
        expr: max by (service) (swarmctl_job_failed) == 1
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: The last run of job {{ $labels.service }} has failed or timed out
          description: "`swarmctl job history` and `swarmctl job logs` say why."
      - alert: SwarmJobMissed
        expr: max by (service, outcome) (swarmctl_job_runs_total{outcome=~"missed|skipped"}) > max by (service, outcome) (last_over_time(swarmctl_job_runs_total[7d] offset 1h))
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: A run of job {{ $labels.service }} was {{ $labels.outcome }}
          description: "`swarmctl job history` says why. Runs are skipped while an earlier one has not ended."
      - alert: SwarmSlowDisk
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(swarmctl_raft_fsync_latency_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: The disk of {{ $labels.instance }} delays writes of the swarm
      - alert: SwarmEventLoopLate
        expr: swarmctl_event_loop_delay_p99_seconds > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: swarmd on {{ $labels.instance }} gets too little processor time
      - alert: SwarmWritesConflict
        expr: sum by (instance) (rate(swarmctl_proposal_conflicts_total[10m])) / sum by (instance) (rate(swarmctl_proposals_total[10m])) > 0.2
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: More than a fifth of the writes on {{ $labels.instance }} conflict
          description: Usually several clients update the same object at once.

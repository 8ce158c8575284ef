# Alerts for a cluster. The names of the scrape jobs, rc and rc-agent, are those of prometheus.yaml.
groups:
  - name: rc controllers
    rules:
      - alert: RcNoLeader
        expr: absent(rc_raft_leader == 1)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The controllers have no leader, so no job can start. Running jobs continue.
          description: Run `rc status`. Start the controllers that are unreachable, or wait for those that are replaying their log.
      - alert: RcControllerDown
        expr: up{job="rc"} == 0 unless on (instance) (last_over_time(rc_controller_info[1d]) and on (node) rc_rack_silent_controller)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.instance }} does not respond.
          description: Run `rc status`. Start the controller again, or replace it.
      - alert: RcControllerNotReady
        expr: rc_controller_ready == 0 unless on (instance) (rc_controller_info and on (node) rc_rack_silent_controller)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.instance }} cannot serve requests.
          description: Run `curl -k https://{{ $labels.instance }}/readyz` for the reason, and `rc status` for the state of the cluster.
      - alert: RcNoRedundancy
        expr: rc_raft_voters == 2 and on (instance) rc_raft_leader == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The cluster has only two voting controllers, so it loses its quorum if either fails.
          description: Run `rc token create --role controller --name NAME`, and add a third controller.
      - alert: RcRackDecisive
        expr: max(rc_survives_rack_loss) == 0 unless on () rc_rack_silent_controller
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The cluster does not survive the loss of one of its racks.
          description: Run `rc status`, which names the rack, and the controller to move or to start.
      - alert: RcAlarm
        expr: rc_alarms{code!~"disk_space_low|host_disk_low"} > 0 unless (rc_alarms{code="write_off_withheld"} and on () sum(rc_rack_silent) == 1)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.instance }} reports the alarm {{ $labels.code }}.
          description: Run `rc raft status`, which shows what to do.
      - alert: RcProblem
        # Every problem that makes rc status fail, except those that the other rules cover.
        expr: >-
          max by (code, subject) (rc_problems{impact="major", part_of="",
          code!~"no_leader|rack_silent|rack_decisive|host_silent|host_unable|device_quarantined",
          code!~"controller_overloaded|controller_replaying|repeated_elections"})
          unless on (code) rc_alarms
          unless on (code) (rc_problems{code="controller_unreachable"} and on () up{job="rc"} == 0)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The cluster reports the problem {{ $labels.code }} {{ $labels.subject }}.
          description: Run `rc status`, which shows the cause and the next step.
      - alert: RcBackupOld
        # Two intervals of the scheduled backups, or two days without a schedule.
        expr: min(rc_backup_age_seconds) > (2 * min(rc_backup_interval_seconds) or vector(172800))
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The last backup is {{ $value | humanizeDuration }} old.
          description: Run `rc status`, which shows why scheduled backups fail, or `rc raft snapshot save` with a file.
      - alert: RcNoBackup
        expr: absent(rc_backup_age_seconds)
        for: 1d
        labels: {severity: info}
        annotations:
          summary: No controller has written a backup.
          description: Run `rc raft snapshot save` with a file, or set backup_dir in controller.yaml.
      - alert: RcSlowCommits
        expr: histogram_quantile(0.99, sum by (instance, le) (rate(rc_raft_commit_seconds_bucket[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Changes take more than a second on the leader {{ $labels.instance }}.
          description: Run `rc raft peers`, and check the disks of the controllers and the network between them.
      - alert: RcRequestsRejected
        expr: sum by (instance) (increase(rc_http_rejections_total{reason="overloaded"}[2m])) >= 20
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.instance }} is overloaded and rejects requests.
          description: Run `rc status` as an administrator to see which user sends them.
      - alert: RcSlowRequests
        # The excluded routes wait for the other controllers, so they are slow while one is down.
        expr: >-
          histogram_quantile(0.95, sum by (instance, le) (rate(rc_http_request_seconds_bucket{route=~"[A-Z]+ /v1/.*",
          route!~"GET /v1/(status|raft/peers)"}[5m]))) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: One in twenty requests to controller {{ $labels.instance }} takes more than a second.
          description: Run `rc status`, and check the controller's CPU load and disk.
      - alert: RcControllerStarved
        expr: rc_controller_cpu_starved == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.instance }} is short of CPU time.
          description: Run `rc status`. Give the controller more cores, or reduce the load on its machine.
      - alert: RcRepeatedElections
        # Only a leader reports this problem, so the 2m window covers scrapes during an election.
        expr: max(max_over_time(rc_problems{code="repeated_elections"}[2m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Timeouts have caused at least three elections in 10 minutes.
          description: Run `rc status`, which shows overloaded controllers and suggests a value for --raft-multiplier.
      - alert: RcLongReplay
        expr: rc_raft_replay_remaining_entries > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Controller {{ $labels.instance }} is still replaying its log, with {{ $value }} entries to go.
          description: Run `rc status` for the progress, and check the controller's CPU load. A restart would repeat the work.

  - name: rc devices
    rules:
      # The other rules leave out the hosts and controllers of a silent rack.
      - alert: RcRackSilent
        expr: max by (rack) (rc_rack_silent) == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Rack {{ $labels.rack }} is unreachable.
          description: Run `rc status`. Check the power and the network of the rack.
      - alert: RcHostSilent
        expr: rc_host_contact_age_seconds > 300 unless on (host) rc_rack_silent_host
        labels: {severity: warning}
        annotations:
          summary: Host {{ $labels.host }} has been unreachable for five minutes.
          description: Run `rc status`. Check the host and its network, or remove it with `rc retire` if it will not return.
      - alert: RcHostDiskLow
        expr: rc_disk_low == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Disk {{ $labels.disk }}{{ with $labels.host }} on {{ . }}{{ end }} is nearly full.
          description: Run `rc status`, which names the largest user. Ask that user to free space.
      - alert: RcHostDiskCritical
        expr: max by (subject) (rc_problems{code="host_disk_low", part_of=""})
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: A disk of {{ $labels.subject }} is full, or its agent is outdated and may delete results.
          description: Run `rc status`, then `rc describe HOST`, which shows who uses the disk.
      - alert: RcHostUnable
        expr: rc_host_unable == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Host {{ $labels.host }} cannot run jobs that need {{ $labels.ability }}.
          description: Run `rc status`, which shows the cause and the remedy. For files, free some space on the host; for containers, repair its engine. The host then recovers automatically.
      - alert: RcDevicesOutOfService
        expr: rc_devices{state="out_of_service"} > 0 unless on (instance) rc_devices{state="out_of_service"} <= on (instance) sum by (instance) (rc_rack_silent_devices)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} devices are out of service."
          description: Run `rc status`, which shows the reason for each.
      - alert: RcQueueBlocked
        expr: rc_queue_first_wait_seconds > 3600 and on (instance) rc_devices{state="free"} > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: The first job of the queue waits for more than an hour, although devices are free.
          description: Run `rc ps` for its ID, and `rc describe` with the ID for the reason.
      - alert: RcLongQueue
        expr: histogram_quantile(0.9, sum by (le) (rate(rc_queue_wait_seconds_bucket[6h]))) > 14400
        for: 1h
        labels: {severity: info}
        annotations:
          summary: One of ten jobs waits for more than four hours.
          description: Run `rc usage` to see who uses the devices.

  - name: rc services
    rules:
      - alert: RcServiceDown
        # It counts minutes, because a service in a crash loop is ready now and then.
        expr: >-
          count_over_time((max by (service)
          (rc_service_state{state=~"starting|restarting|failed"} or rc_service_unready_seconds > 0))[15m:1m]) >= 10
        labels: {severity: warning}
        annotations:
          summary: Service {{ $labels.service }} was down for {{ $value }} of the last 15 minutes.
          description: Run `rc service show {{ $labels.service }}`, which shows the cause and the owner.

  - name: rc device hosts
    rules:
      - alert: RcAgentWithoutLeader
        expr: >-
          (rc_agent_leader_contact_age_seconds > 60 or rc_agent_info unless on (instance) rc_agent_leader_contact_age_seconds)
          unless on (instance) (rc_agent_info and on (host) rc_rack_silent_host)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The agent on {{ $labels.instance }} cannot reach the leader. Its jobs continue.
          description: Run `rcd agent status` on the host, and `rc status`.
      - alert: RcGpuIdle
        expr: rc_gpu_utilization_ratio{job_id!=""} == 0
        for: 2h
        labels: {severity: info}
        annotations:
          summary: Job {{ $labels.job_id }} has not used {{ $labels.device }} for two hours.
          description: Run `rc describe {{ $labels.job_id }}`, and ask its owner.
      - alert: RcGpuMemoryErrors
        expr: increase(rc_gpu_memory_errors_total[1h]) > 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.device }} has uncorrectable memory errors."
          description: Run `rc describe {{ $labels.device }}`.

package main

// fixtures are the responses for a small cluster: host box with a busy, a free and a faulty device,
// and a silent host with one device.
var fixtures = map[string]string{
	"/v1/whoami": `{"role":"client"}`,
	"/v1/ca":     `{"pin":"ab12","certificate":"-----BEGIN CERTIFICATE-----\nMIIB\n-----END CERTIFICATE-----\n"}`,

	"/v1/whoami?admin":     `{"role":"admin"}`,
	"/v1/raft/peers?admin": `{"peers":[{"id":"c1","leader":true,"voter":true,"self":true,"reachable":true}]}`,
	"/v1/debug/profile?":   "a profile",

	"/v1/issuers": "[" + staffIssuer + "]",
	"/v1/people":  `[{"name":"ann","issuer":"staff","access":"lapsed","seen_at":"2026-01-01T12:00:00Z","jobs":["j-4","j-5","j-6"],"services":["qwen"]}]`,

	"/v1/tokens": `[{"id":"t-2","name":"ann","role":"client","created_at":"2026-01-01T03:00:00Z","created_by":"root"},
{"id":"t-3","name":"box","role":"agent","created_at":"2026-01-02T03:00:00Z","expires_at":"2026-01-02T04:00:00Z","created_by":"","uses":1}]`,

	"/v1/devices": `[
{"device":{"id":"box:gpu0","host":"box","name":"gpu0","state":"busy"},"holder":"ann@box","job_id":"j-41","kind":"job","command":["python","train.py","--name","a b"],"elapsed_seconds":3725,"heartbeat_age_seconds":2},
{"device":{"id":"box:gpu1","host":"box","name":"gpu1","state":"ready","labels":[{"key":"rack","value":"r3","source":"declared"},{"key":"vram","value":"40G","source":"declared"},{"key":"vram","value":"80G","source":"detected"}]},"elapsed_seconds":0,"heartbeat_age_seconds":2},
{"device":{"id":"box:gpu2","host":"box","name":"gpu2","state":"unhealthy"},"elapsed_seconds":0,"heartbeat_age_seconds":2,"quarantine_reason":"fan stopped","quarantine_category":"fault"},
{"device":{"id":"far:gpu0","host":"far","name":"gpu0","state":"unknown"},"holder":"bob@far","job_id":"j-42","kind":"hold","reason":"profiling","elapsed_seconds":59,"heartbeat_age_seconds":400,"not_declared":true}]`,

	"/v1/explain": `{"selector":"vram>=40G","matching":["box:gpu0","box:gpu1"],"free":["box:gpu1"],"queue_depth":2,
"availability":{"box:gpu0":"busy","box:gpu1":"free"}}`,

	// With a runtime; see explain.
	"/v1/explain?nogpu": `{"selector":"vram","matching":[]}`,
	"/v1/explain?long": `{"selector":"vram>=40G","matching":["box:gpu0","box:gpu1","box:gpu2","far:gpu0"],"free":["box:gpu1"],"queue_depth":2,
"availability":{"box:gpu0":"busy","box:gpu1":"free","box:gpu2":"quarantined","far:gpu0":"undeclared"},
"max_runtime_seconds":43200,"tolerating":["box:gpu0","box:gpu2","far:gpu0"],"more_devices":3,"devices":[
{"device_id":"box:gpu0","state":"busy","job_id":"j-41","holder":"ann@box","latest_end":"2026-01-02T04:04:05Z","tolerates":true},
{"device_id":"box:gpu2","state":"unhealthy","quarantine_reason":"fault","detail":"fan stopped","tolerates":true},
{"device_id":"far:gpu0","state":"unknown","job_id":"j-42","holder":"bob@far","reason":"profiling","tolerates":true},
{"device_id":"box:gpu1","state":"ready","ceiling_seconds":3600,"tolerates":false}],
"reasons":[{"code":"device_busy","message":"box:gpu0 is held by ann@box with job j-41."},{"code":"behind","message":"2 jobs ahead of it could take a device that it could use."}],
"expected_start":{"earliest":"2026-01-02T03:04:05Z","latest":"2026-01-02T05:04:05Z","note":"Later jobs can make it later."}}`,

	"/v1/members": `{"feature_level":3,"generation":1,"members":[
{"id":"c1","incarnation":"i1","supports":3,"build":"v1.4.0","since":"2026-01-02T03:04:05Z"},
{"id":"c2","incarnation":"i2","supports":4,"build":"","since":"2026-01-02T03:04:05Z"}]}`,

	"/v1/quotas": `[{"user":"*","devices":4,"in_use":0},{"user":"ann","devices":8,"in_use":6},{"user":"bob","in_use":2}]`,

	"/v1/usage": `{"from":"2025-12-03T00:00:00Z","to":"2026-01-02T03:04:05Z","by":"user","rows":[
{"name":"ann@box","device_seconds":4443210,"capacity_seconds":20800000,"measured_seconds":4400000,"idle_seconds":444000,"jobs":1520,"lost":1,"wait_median_seconds":10,"wait_p95_seconds":5400},
{"name":"bob@far","device_seconds":90000,"capacity_seconds":20800000,"measured_seconds":0,"idle_seconds":0,"jobs":3,"lost":0,"wait_median_seconds":0,"wait_p95_seconds":172800},
{"name":"cyd@far","device_seconds":60,"capacity_seconds":20800000,"measured_seconds":0,"idle_seconds":0,"jobs":0,"lost":0,"wait_median_seconds":0,"wait_p95_seconds":0}],
"total":{"name":"","device_seconds":4533270,"capacity_seconds":20800000,"measured_seconds":4400000,"idle_seconds":444000,"jobs":1523,"lost":1,"wait_median_seconds":10,"wait_p95_seconds":5400}}`,
	"/v1/usage?host": `{"from":"2025-12-27T00:00:00Z","to":"2026-01-02T03:04:05Z","by":"host","rows":[
{"name":"box","device_seconds":1000000,"capacity_seconds":1588000,"measured_seconds":0,"idle_seconds":0,"jobs":7,"lost":2,"wait_median_seconds":0,"wait_p95_seconds":30},
{"name":"far","device_seconds":0,"capacity_seconds":529000,"measured_seconds":0,"idle_seconds":0,"jobs":0,"lost":0,"wait_median_seconds":0,"wait_p95_seconds":0},
{"name":"old","device_seconds":36000,"capacity_seconds":0,"measured_seconds":0,"idle_seconds":0,"jobs":0,"lost":0,"wait_median_seconds":0,"wait_p95_seconds":0}],
"total":{"name":"","device_seconds":1000000,"capacity_seconds":2117000,"measured_seconds":0,"idle_seconds":0,"jobs":7,"lost":2,"wait_median_seconds":0,"wait_p95_seconds":30}}`,

	"/v1/settings": `{"settings":{"aging_ms":1800000,"finished_age_ms":7776000000,"max_queued":100000,"retain_disconnected_jobs":1},"defaults":{"aging_ms":1800000,"finished_age_ms":7776000000,"max_queued":100000,"retain_disconnected_jobs":0}}`,

	"/v1/state": `{"devices":[],
"jobs":[{"id":"j-41","kind":"job","command":["python","train.py"],"submitter":"ann@box","state":"running","device_id":"box:gpu0"}],
"queued":[
{"id":"j-43","kind":"job","command":["sh","-c","echo one\necho \u001b[31mtwo"],"submitter":"bob@far","state":"queued","device_id":"box:gpu0"},
{"id":"j-44","kind":"job","command":["true"],"submitter":"bob@far","state":"queued","device_id":"","selector":"vram>=40G"},
{"id":"j-45","kind":"job","command":["true"],"submitter":"cyd@far","state":"queued","device_id":"box:gpu0"},
{"id":"j-46","kind":"job","command":["true"],"submitter":"cyd@far","state":"queued","device_id":"","selector":"rack=r3"}]}`,

	"/v1/hosts": `[{"name":"box","state":"draining","version":"dev+794d2ba12345","last_contact_at":"2026-01-02T03:04:04Z","devices":["box:gpu0","box:gpu1","box:gpu2"],"jobs":["j-41"],"drain":{"since":"2026-01-02T03:00:00Z","by":"root","reason":"new fans"}},
{"name":"far","state":"unreachable","version":"","last_contact_at":"2026-01-02T01:04:05Z","devices":["far:gpu0"],"jobs":["j-42"]},
{"name":"lab","state":"ready","version":"dev+794d2ba12345","last_contact_at":"2026-01-02T03:04:04Z","through":"c2","clock_offset_ms":-1500,"devices":["lab:gpu0"],"jobs":[]}]`,

	"/v1/status": `{"health":"degraded","node":"c1","leader":"c2","age_ms":0,"controllers":{"voters":3,"reachable":2,"needed":2},
"problems":[{"code":"controller_unreachable","message":"controller c3 is unreachable; start it again, or remove it if it will not return","command":"rc raft remove c3"},
{"code":"device_quarantined","message":"box:gpu2 is out of service: fan stopped","command":"rc describe box:gpu2"},
{"code":"clocks_differ","message":"the clocks of c1 and c2 differ by 12 s","since":"2026-01-02T03:00:00Z"}],
"devices":{"total":4,"free":0,"busy":2,"idle":1,"drained":1,"out_of_service":1},"queued":4,"next_free":{"device_id":"box:gpu0","by":"2026-01-02T05:04:05Z"},
"ended":{"succeeded":31,"failed":1},"changes":[{"at":"2026-01-02T02:50:05Z","message":"box:gpu2 was taken out of service: fan stopped"}]}`,
	"/v1/status?leaderless": `{"health":"unavailable","node":"c1","leader":"","age_ms":492000,"controllers":{"voters":3,"reachable":1,"needed":2},
"problems":[{"code":"no_leader","title":"only 1 of 3 controllers are reachable and 2 are needed","message":"only 1 of 3 controllers are reachable and 2 are needed, so no job can start and no request is accepted; jobs that run continue. Start the others, or recover the cluster without them if they are lost for good","command":"rcd recover --help"},
{"code":"controller_unreachable","message":"controller c2 is unreachable; start it again"},
{"code":"controller_unreachable","message":"controller c3 is unreachable; start it again"}],
"devices":{"total":4,"free":1,"busy":3,"idle":0,"drained":0,"out_of_service":0},"queued":0,"ended":{},"changes":[]}`,

	"/v1/raft/status": `{"node":"c1","cluster_id":"abcdefgh","generation":1,"state":"follower","term":7,"leader":"c2","leader_address":"10.0.0.2:7000","voters":["c1","c2"],"non_voters":[{"id":"c3","waiting":"catching up, entry 12 of 4120"}],
"last_log_index":4120,"commit_index":4119,"applied_index":4119,"fsm_index":4119,"epoch":7,"last_snapshot_index":4000,"digest":"1f2e3d4c",
"now":"2026-01-02T03:04:05Z","uptime_ms":7322000,"holdoff_ms":0,"agents":2,"agents_attached":1,"counts":{"jobs running":1,"devices ready":1},"plain_http":"10.0.0.1:8080",
"alarms":[{"code":"write_off_withheld","since":"2026-01-02T03:00:00Z","message":"4 of 8 hosts are silent; look at the network"}]}`,

	"/v1/members/c2/removal": `{"controller":"c2"}`,
	"/v1/members/c3/removal": `{"controller":"c3"}`,
	"/v1/members/c4/removal": `{"controller":"c4","quorum":{"voters":2,"reachable":2,"needed":2},"warnings":["without c4, rack r1 is decisive"]}`,
	"/v1/raft/peers": `{"peers":[
{"id":"c1","leader":false,"voter":true,"address":"10.0.0.1:7000","http":"10.0.0.1:8080","self":true,"reachable":true,"last_log_index":4120,"applied_index":4119,"term":7,"build":"v1.4.1"},
{"id":"c2","leader":true,"voter":true,"address":"10.0.0.2:7000","http":"10.0.0.2:8080","self":false,"reachable":true,"last_log_index":4121,"applied_index":4119,"term":7,"build":""},
{"id":"c3","leader":false,"voter":false,"address":"10.0.0.3:7000","http":"","self":false,"reachable":false,"last_log_index":0,"applied_index":0,"term":0,"build":"v1.3.9"}]}`,

	"/v1/raft/log": `{"node":"c1","commit_index":4119,"first_index":4000,"last_index":4120,"entries":[
{"index":4118,"term":7,"time":"2026-01-02T03:04:05.000Z","kind":"job.enqueue","summary":"by ann@box on box:gpu0: true","position":0,"committed":true},
{"index":4118,"term":7,"time":"2026-01-02T03:04:05.000Z","kind":"job.enqueue","summary":"by bob@far for rack=r3: true","position":1,"committed":true},
{"index":4119,"term":7,"time":"","kind":"noop","summary":"","position":0,"committed":true},
{"index":4120,"term":7,"time":"2026-01-02T03:04:06.000Z","kind":"job.kill","summary":"j-41 by ann@box","position":0,"committed":false}]}`,

	// Pages by index, of one kind.
	"/v1/raft/log?0": `{"node":"c1","commit_index":4120,"first_index":4000,"last_index":4120,"effects_from_index":4100,"more":true,"next_index":4119,"entries":[
{"index":4118,"term":7,"time":"2026-01-02T03:04:05.000Z","kind":"job.enqueue","summary":"jobs=[{pinned=box:gpu0 command=true}]","position":0,"committed":true,"decision":"accepted","effects":["ann@box submitted j-41","j-41 of ann@box was assigned to box:gpu0"]}]}`,
	"/v1/raft/log?4119": `{"node":"c1","commit_index":4120,"first_index":4000,"last_index":4121,"effects_from_index":4100,"more":false,"next_index":4121,"entries":[
{"index":4120,"term":7,"time":"2026-01-02T03:04:06.000Z","kind":"job.kill","summary":"job=j-41 by=eve@far","position":0,"committed":true,"decision":"not_job_owner"},
{"index":4121,"term":7,"time":"2026-01-02T03:04:07.000Z","kind":"job.kill","summary":"job=j-41 by=ann@box","position":0,"committed":false}]}`,
	"/v1/raft/log?4121": `{"node":"c1","commit_index":4121,"first_index":4000,"last_index":4121,"effects_from_index":4100,"more":false,"next_index":4122,"entries":[
{"index":4121,"term":7,"time":"2026-01-02T03:04:07.000Z","kind":"job.kill","summary":"job=j-41 by=ann@box","position":0,"committed":true,"decision":"accepted","effects":["j-41 of ann@box is to end: killed by ann@box"]}]}`,
	"/v1/raft/log?4122": `{"node":"c1","commit_index":4121,"first_index":4000,"last_index":4121,"effects_from_index":4100,"more":false,"next_index":4122,"entries":[]}`,

	"/v1/why/j-4": `{"id":"j-4","state":"j-4 of ann@box has failed","node":"c1","complete":true,"steps":[]}`,
	"/v1/why/j-41": `{"id":"j-41","state":"j-41 of ann@box is running on box:gpu0","node":"c1","complete":false,"from":"2026-01-02T03:03:00Z","steps":[
{"time":"2026-01-01T22:04:05Z","text":"ann@box submitted j-41"},
{"index":4118,"time":"2026-01-02T03:04:05Z","text":"j-40 of bob@far ended: failed with exit code 3; j-41 of ann@box was assigned to box:gpu0"},
{"index":4119,"time":"2026-01-02T03:04:05Z","text":"j-41 of ann@box was started on box"}]}`,
	"/v1/why/box:gpu2": `{"id":"box:gpu2","state":"box:gpu2 is out of service: fan stopped","node":"c1","complete":true,"steps":[
{"index":4,"time":"2026-01-01T22:04:05Z","text":"the agent of box registered; box:gpu2 is ready"},
{"index":4100,"time":"2026-01-02T03:04:05Z","text":"box:gpu2 was taken out of service: fan stopped (reported by root)"}]}`,

	// Pages by index.
	"/v1/audit?0": `{"node":"c1","from":"2026-01-01T03:04:05.000Z","first_index":4000,"more":true,"next_index":4119,"changes":[
{"index":4118,"position":0,"time":"2026-01-02T03:04:05.000Z","who":"ann","claimed":false,"role":"client","address":"10.0.0.7","request_id":"2f9c1d0e","action":"job.enqueue","target":"j-41","decision":"accepted"}]}`,
	"/v1/audit?4119": `{"node":"c1","from":"2026-01-01T03:04:05.000Z","first_index":4000,"more":false,"next_index":4121,"changes":[
{"index":4120,"position":1,"time":"2026-01-02T03:04:06.000Z","who":"eve@far","claimed":true,"role":"client","address":"","request_id":"7d30aa41","action":"job.kill","target":"j-41","decision":"not_job_owner"}]}`,
	"/v1/audit?4121": `{"node":"c1","from":"2026-01-01T03:04:05.000Z","first_index":4000,"more":false,"next_index":4123,"changes":[
{"index":4122,"position":0,"time":"2026-01-02T03:04:09.000Z","who":"root","claimed":false,"role":"admin","address":"10.0.0.8","request_id":"11aa","action":"token.revoke","target":"eve","decision":"accepted"}]}`,
	"/v1/audit?4123": `{"node":"c1","from":"2026-01-01T03:04:05.000Z","first_index":4000,"more":false,"next_index":4123,"changes":[]}`,

	"/v1/devices/box:gpu0/describe": `{"device":{"id":"box:gpu0","host":"box","name":"gpu0","worker_id":"w","state":"busy","last_heartbeat_at":"2026-01-02T03:04:05Z"},
"holder":"ann@box","job_id":"j-41","elapsed_seconds":3725,"heartbeat_age_seconds":2,
"labels":[{"key":"driver","value":"570.1","source":"detected","updated_at":"2026-01-02T03:00:00Z"},{"key":"rack","value":"r3","source":"declared","updated_at":"2026-01-01T03:00:00Z"},{"key":"vram","value":"80G","source":"detected","updated_at":"2026-01-02T04:00:00Z"}],
"label_age_seconds":{"driver/detected":245,"rack/declared":86645,"vram/detected":-3355},
"sheet":"# gpu0\n\ncuda is in /opt/cuda;\tdo not use /tmp, it is small.\n","sheet_updated_at":"2025-12-30T03:04:05Z","sheet_age_seconds":259200,"sheet_is_host_wide":false,
"recent_jobs":[
{"id":"j-41","kind":"job","command":["python","train.py"],"submitter":"ann@box","state":"killed","device_id":"box:gpu0","kill_reason":"max_runtime exceeded (1h0m0s)","exit_code":143,"started_at":"2026-01-02T02:00:00Z","finished_at":"2026-01-02T03:00:01Z"},
{"id":"j-39","kind":"hold","command":["hold"],"submitter":"bob@far","state":"lost","device_id":"box:gpu0","kill_reason":"agent silent","reason":"profiling","origin":"host","started_at":"2026-01-02T01:00:00Z","finished_at":"2026-01-02T01:30:00Z"}],
"recoveries_remaining":3,"recovery_window_seconds":3600}`,

	"/v1/devices/box:gpu2/describe": `{"device":{"id":"box:gpu2","host":"box","name":"gpu2","worker_id":"w","state":"unhealthy","last_heartbeat_at":"2026-01-02T03:04:05Z"},
"elapsed_seconds":0,"heartbeat_age_seconds":2,"quarantine_reason":"fan stopped","quarantine_category":"fault","labels":[],"label_age_seconds":{},
"sheet":"Ask \u001b[31mbob first.","sheet_updated_at":"2025-12-30T03:04:05Z","sheet_age_seconds":7200,"sheet_is_host_wide":true,
"recoveries_remaining":3,"recovery_window_seconds":3600}`,

	"/v1/devices/far:gpu0/describe": `{"device":{"id":"far:gpu0","host":"far","name":"gpu0","worker_id":"w","state":"unhealthy","last_heartbeat_at":"2026-01-02T03:04:05Z"},
"elapsed_seconds":0,"heartbeat_age_seconds":400,"quarantine_reason":"worker_lost","quarantine_category":"worker_lost","not_declared":true,"labels":[],"label_age_seconds":{},
"sheet":"","sheet_updated_at":"0001-01-01T00:00:00Z","sheet_is_host_wide":false,"proof_detail":"pid 77 is left",
"recoveries":[{"at":"2026-01-02T02:50:00Z","reason":"worker_lost"},{"at":"2026-01-02T02:40:00Z","reason":"worker_lost"},{"at":"2026-01-02T02:30:00Z","reason":"worker_lost"}],
"recoveries_remaining":0,"recovery_window_seconds":3600}`,
}

// Messages of the events route.
const (
	eventPlaced = `{"kind":"jobs","at":"2026-01-02T03:04:05.5Z","payload":{"job_id":"j-41","state":"assigned"},"event":"job.placed"}`
	eventDevice = `{"kind":"devices","at":"2026-01-02T03:04:06Z","payload":[{"device":{"id":"box:gpu2","host":"box","name":"gpu2","state":"unhealthy"},"elapsed_seconds":0,"heartbeat_age_seconds":2,"quarantine_reason":"fan\tstopped"}]}`
	eventEnded  = `{"kind":"jobs","at":"2026-01-02T03:04:07Z","payload":{"job_id":"j-41","state":"failed","reason":"start: no such file"},"event":"job.ended"}`
	eventReset  = `{"kind":"reset","at":"2026-01-02T03:04:07Z","payload":{"from":"1-3-0","reason":"too long ago"},"event":"reset"}`
)

const staffIssuer = `{"name":"staff","url":"https://id.test","client":"rc","name_claim":"email","require":["groups=gpu"],"link":"rcj1_link"}`

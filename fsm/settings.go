package fsm

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// setting describes a replicated setting: its name, range and field, and its effect for the
// documentation. For a limit, that contains the code of the rejection.
type setting struct {
	name     string
	min, max int64
	field    func(*model.Settings) *int64 // nil for a boolean
	flag     func(*model.Settings) *bool  // nil for a number
	effect   string
}

// Limits of several settings.
const (
	secondMS = int64(1000)
	minuteMS = 60 * secondMS
	hourMS   = 60 * minuteMS
	dayMS    = 24 * hourMS
)

// settingRules lists the settings by name. The ranges prevent that a typing error breaks a law: the
// holdoff must be long enough for agents to reconnect, and request IDs must be kept for at least 15
// minutes.
var settingRules = []setting{
	{"aging_ms", 0, 30 * dayMS, func(s *model.Settings) *int64 { return &s.AgingMS }, nil,
		"Time in the queue that counts as much as one `--priority` level. With 0, waiting never outweighs priority."},
	{"fair_turns", 0, 1, nil, func(s *model.Settings) *bool { return &s.FairTurns },
		"With 1, users take turns in the queue. With 0, jobs are ordered only by waiting time and priority."},
	{"finished_age_ms", minuteMS, 3650 * dayMS, func(s *model.Settings) *int64 { return &s.FinishedAgeMS }, nil,
		"How long finished jobs without a job directory stay in the job history."},
	{"flap_limit", 0, 1000, func(s *model.Settings) *int64 { return &s.FlapLimit }, nil,
		"How many times a failed GPU can return to service automatically within `flap_window_ms`. Further recoveries require `rc clear`."},
	{"flap_window_ms", minuteMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.FlapWindowMS }, nil,
		"Period over which a GPU's automatic recoveries count toward `flap_limit`."},
	{"holdoff_ms", model.MinHoldoffMS, dayMS, func(s *model.Settings) *int64 { return &s.HoldoffMS }, nil,
		"Grace period for hosts to reconnect after a leader change. During this period, no job or GPU lease ends because its host is unreachable."},
	{"idle_after_ms", 0, 30 * dayMS, func(s *model.Settings) *int64 { return &s.IdleAfterMS }, nil,
		"How long a job or hold (an interactive reservation) can leave its GPUs idle before rc stops it for a job that needs them. Use at least 10 s, or 0 for no limit."},
	{"keep_results_ms", 0, 3650 * dayMS, func(s *model.Settings) *int64 { return &s.KeepResultsMS }, nil,
		"Age at which the controllers delete results, even the only copy. Use at least 1 min. With 0, only other copies expire, after 30 days."},
	{"lease_unnamed_ms", 10 * secondMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.LeaseUnnamedMS }, nil,
		"How long a started job can be missing from its host's reports before its GPU lease expires."},
	{"lease_unstarted_ms", 10 * secondMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.LeaseUnstartedMS }, nil,
		"How long a host can take to start or report a newly assigned job before the job's GPU lease expires."},
	{"lost_after_ms", 10 * secondMS, 3650 * dayMS, func(s *model.Settings) *int64 { return &s.LostAfterMS }, nil,
		"How long a host can be unreachable before its jobs are marked `lost`. Its GPUs stay out of service."},
	{"mass_floor", 0, 100_000, func(s *model.Settings) *int64 { return &s.MassFloor }, nil,
		"Number of unreachable hosts that rc can always treat as failed, regardless of `mass_percent`."},
	{"mass_percent", 0, 100, func(s *model.Settings) *int64 { return &s.MassPercent }, nil,
		"If more than this percentage of hosts is unreachable, rc suspects a network failure and waits for an operator before treating them as failed."},
	{"mass_permit", 0, 1, nil, func(s *model.Settings) *bool { return &s.MassPermit },
		"Set to 1 to let rc treat unreachable hosts as failed even though they exceed `mass_percent`. Resets to 0 after one use."},
	{"max_array", 1, 1000, func(s *model.Settings) *int64 { return &s.MaxArray }, nil,
		"Maximum jobs per API batch request, and maximum hosts per job (`array_too_large`). Does not limit job arrays created with `--each`."},
	{"max_bundle_bytes", 1 << 10, 16 << 30, func(s *model.Settings) *int64 { return &s.MaxBundleBytes }, nil,
		"Maximum size of a job's uploaded project files (`bundle_too_large`). Also limits the results that the controllers store per job and host."},
	{"max_bundle_share_bytes", 1 << 10, 1 << 44, func(s *model.Settings) *int64 { return &s.MaxBundleShareBytes }, nil,
		"Maximum file storage per user on the controllers, capped at 3/4 of `bundle_space` (`bundle_share_used`). rc first deletes files that no job needs."},
	{"max_devices_in_host", 1, 4096, func(s *model.Settings) *int64 { return &s.MaxDevicesInHost }, nil,
		"Maximum devices per host (`limit_exceeded`)."},
	{"max_env_bytes", 0, 512 << 10, func(s *model.Settings) *int64 { return &s.MaxEnvBytes }, nil,
		"Maximum total size of a job's environment variables (`env_too_large`)."},
	{"max_finished", 0, 10_000_000, func(s *model.Settings) *int64 { return &s.MaxFinished }, nil,
		"Maximum finished jobs in the history. rc deletes the oldest jobs, starting with any user who owns over a quarter of the history."},
	{"max_finished_bytes", 1 << 20, 64 << 30, func(s *model.Settings) *int64 { return &s.MaxFinishedBytes }, nil,
		"Maximum controller memory for the job history. rc deletes jobs in the same order as for `max_finished`."},
	{"max_hosts", 1, 100_000, func(s *model.Settings) *int64 { return &s.MaxHosts }, nil,
		"Maximum hosts in the cluster (`limit_exceeded`)."},
	{"max_keep_ms", 0, dayMS, func(s *model.Settings) *int64 { return &s.MaxKeepMS }, nil,
		"Maximum time that `--keep` reserves a failed job's GPUs. 0 disables `--keep`."},
	{"max_labels", 1, 4096, func(s *model.Settings) *int64 { return &s.MaxLabels }, nil,
		"Maximum labels per device, counted separately for detected and declared labels (`limit_exceeded`)."},
	{"max_priority", 0, model.MaxPriority, func(s *model.Settings) *int64 { return &s.MaxPriority }, nil,
		"Highest `--priority` that counts against other users. Higher values only reorder the owner's jobs, unless an administrator set them. Requires `fair_turns`."},
	{"max_queued", 1, 1_000_000, func(s *model.Settings) *int64 { return &s.MaxQueued }, nil,
		"Maximum queued jobs in the cluster (`queue_full`)."},
	{"max_queued_bytes", 1 << 20, 16 << 30, func(s *model.Settings) *int64 { return &s.MaxQueuedBytes }, nil,
		"Maximum controller memory for queued jobs (`queue_full`)."},
	{"max_requests", 1, 10_000_000, func(s *model.Settings) *int64 { return &s.MaxRequests }, nil,
		"Maximum request IDs stored to detect duplicate requests. At the limit, rc deletes IDs older than `request_min_age_ms`, or else rejects new jobs (`queue_full`)."},
	{"max_selectors", 1, 10_000, func(s *model.Settings) *int64 { return &s.MaxSelectors }, nil,
		"Maximum distinct GPU selectors (`--select`) among queued jobs (`too_many_selectors`)."},
	{"max_sheet_bytes", 0, 256 << 10, func(s *model.Settings) *int64 { return &s.MaxSheetBytes }, nil,
		"Maximum size of one usage sheet, an operator's notes about a host or device (`sheet_too_large`)."},
	{"max_sheets_bytes", 0, 16 << 20, func(s *model.Settings) *int64 { return &s.MaxSheetsBytes }, nil,
		"Maximum total size of a host's usage sheets (`sheet_too_large`)."},
	{"max_tokens", 10, 1_000_000, func(s *model.Settings) *int64 { return &s.MaxTokens }, nil,
		"Maximum number of access tokens and join codes (`limit_exceeded`)."},
	{"preempt_after_ms", 0, dayMS, func(s *model.Settings) *int64 { return &s.PreemptAfterMS }, nil,
		"Minimum time that a `--preemptible` job runs before another job can preempt it."},
	{"private_output", 0, 1, nil, func(s *model.Settings) *bool { return &s.PrivateOutput },
		"With 1, only a job's owner and users who share a group with the owner can read the job's logs. With 0, all users and viewers can. Command lines are always public."},
	{"request_min_age_ms", 15 * minuteMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.RequestMinAgeMS }, nil,
		"Minimum time that rc stores a request ID to detect duplicate requests."},
	{"retain_disconnected_jobs", 0, 1, nil, func(s *model.Settings) *bool { return &s.RetainDisconnected },
		"With 1, jobs on an unreachable host are marked `lost` after `lost_after_ms`. With 0, `write_off_after_ms` applies instead."},
	{"skip_full_gpus", 0, 1, nil, func(s *model.Settings) *bool { return &s.SkipFullGPUs },
		"With 1, the scheduler skips a GPU while processes outside rc use over half of its memory. With 0, such a GPU is the last choice."},
	{"smallest_first", 0, 1, nil, func(s *model.Settings) *bool { return &s.SmallestFirst },
		"With 1, the scheduler prefers the matching GPU with the least memory, and identical GPUs for multi-GPU jobs. With 0, it ignores GPU size."},
	{"unknown_after_ms", secondMS, hourMS, func(s *model.Settings) *int64 { return &s.UnknownAfterMS }, nil,
		"How long a host's agent can be disconnected before its GPUs are marked `unknown`."},
	{"unknown_silence_ms", 5 * secondMS, hourMS, func(s *model.Settings) *int64 { return &s.UnknownSilenceMS }, nil,
		"How long a connected agent can send nothing before its GPUs are marked `unknown`."},
	{"write_off_after_ms", 10 * secondMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.WriteOffAfterMS }, nil,
		"How long a host can be unreachable before its GPUs are taken out of service. Also the delay before rc posts cluster problems to the chat webhook. Must exceed `unknown_after_ms` and `unknown_silence_ms`."},
}

func settingNamed(name string) *setting {
	i := slices.IndexFunc(settingRules, func(r setting) bool { return r.name == name })
	if i < 0 {
		return nil
	}
	return &settingRules[i]
}

// level returns the feature level from which a setting exists.
func (r *setting) level() uint32 {
	if r.name == "fair_turns" {
		return levelTurns
	}
	if strings.HasPrefix(r.name, "max_bundle_") {
		return command.LevelBundles
	}
	if r.name == "keep_results_ms" {
		return command.LevelServed
	}
	if r.name == "private_output" || r.name == "skip_full_gpus" || r.name == "smallest_first" {
		return command.LevelGroups
	}
	if r.name == "max_priority" {
		return levelQueue
	}
	if r.zeroIsDefault() {
		return command.LevelRequeue
	}
	return firstLevel
}

// storedZero is the stored form of 0 for a setting with zeroIsDefault.
const storedZero = -1

// zeroIsDefault reports whether the value 0 is stored as storedZero, because a stored 0 means the default.
func (r *setting) zeroIsDefault() bool {
	return r.name == "preempt_after_ms" || r.name == "max_keep_ms" || r.name == "max_priority"
}

func (r *setting) set(s *model.Settings, value int64) {
	if r.field == nil {
		*r.flag(s) = value != 0
		return
	}
	if value == 0 && r.zeroIsDefault() {
		value = storedZero
	}
	*r.field(s) = value
}

func (r *setting) get(s *model.Settings) int64 {
	if r.field == nil {
		if *r.flag(s) {
			return 1
		}
		return 0
	}
	filled := *s
	filled.MaxBundleBytes, filled.MaxBundleShareBytes = s.BundleLimits()
	filled.PreemptAfterMS, filled.MaxKeepMS = s.PreemptAfter(), s.MaxKeep()
	filled.MaxPriority = int64(s.PriorityLimit())
	return *r.field(&filled)
}

// SettingNames returns the names of all settings, sorted. The caller owns the slice.
func SettingNames() []string {
	names := make([]string, len(settingRules))
	for i, r := range settingRules {
		names[i] = r.name
	}
	return names
}

// SettingValue returns the value of a setting, and whether the setting exists.
func SettingValue(s model.Settings, name string) (int64, bool) {
	r := settingNamed(name)
	if r == nil {
		return 0, false
	}
	return r.get(&s), true
}

// SettingDefault returns the value of a setting in a new cluster, or 0 if it does not exist.
func SettingDefault(name string) int64 {
	s := model.DefaultSettings()
	s.FairTurns, s.SkipFullGPUs, s.SmallestFirst = true, true, true // see beginDefaults
	s.PreemptAfterMS = storedZero
	s.PrivateOutput = true // see beginPrivateOutput
	value, _ := SettingValue(s, name)
	return value
}

// SettingIsSwitch reports whether a setting is a boolean, stored as 0 or 1.
func SettingIsSwitch(name string) bool {
	r := settingNamed(name)
	return r != nil && r.field == nil
}

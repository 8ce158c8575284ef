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
		"waiting time that one level of `--priority` is worth; 0 means that only the priority counts"},
	{"fair_turns", 0, 1, nil, func(s *model.Settings) *bool { return &s.FairTurns },
		"1: users take turns in the queue; 0: jobs are sorted only by time and priority, as in a cluster that was upgraded"},
	{"finished_age_ms", minuteMS, 3650 * dayMS, func(s *model.Settings) *int64 { return &s.FinishedAgeMS }, nil,
		"finished jobs are deleted after this time; those with a directory not before `keep_results_ms`"},
	{"flap_limit", 0, 1000, func(s *model.Settings) *int64 { return &s.FlapLimit }, nil,
		"number of times that a device returns to service by itself within `flap_window_ms`; after that, it needs `rc clear`"},
	{"flap_window_ms", minuteMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.FlapWindowMS }, nil,
		"see `flap_limit`"},
	{"holdoff_ms", model.MinHoldoffMS, dayMS, func(s *model.Settings) *int64 { return &s.HoldoffMS }, nil,
		"time after a change of the leader in which no job or lease ends because of a silent host"},
	{"idle_after_ms", 0, 30 * dayMS, func(s *model.Settings) *int64 { return &s.IdleAfterMS }, nil,
		"a job or hold whose GPUs are idle for this time ends when another job needs them; 0: never; at least 10 s"},
	{"keep_results_ms", minuteMS, 3650 * dayMS, func(s *model.Settings) *int64 { return &s.KeepResultsMS }, nil,
		"the controllers keep the results of a job for this time after its end, if they have room; a change also applies to earlier jobs"},
	{"lease_unnamed_ms", 10 * secondMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.LeaseUnnamedMS }, nil,
		"a lease ends if its host has started it and does not report it for this time"},
	{"lease_unstarted_ms", 10 * secondMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.LeaseUnstartedMS }, nil,
		"a lease ends if its host does not start and does not report it for this time"},
	{"lost_after_ms", 10 * secondMS, 3650 * dayMS, func(s *model.Settings) *int64 { return &s.LostAfterMS }, nil,
		"jobs on a silent host are `lost` after this time; their devices stay out of service"},
	{"mass_floor", 0, 100_000, func(s *model.Settings) *int64 { return &s.MassFloor }, nil,
		"up to this number of silent hosts are always treated as failed"},
	{"mass_percent", 0, 100, func(s *model.Settings) *int64 { return &s.MassPercent }, nil,
		"if a larger part of the hosts is silent, the cluster waits for an operator"},
	{"mass_permit", 0, 1, nil, func(s *model.Settings) *bool { return &s.MassPermit },
		"1 permits once that so many hosts are treated as failed"},
	{"max_array", 1, 1000, func(s *model.Settings) *int64 { return &s.MaxArray }, nil,
		"jobs of one batch of the API, and hosts of one job (`array_too_large`); it does not limit `--each`"},
	{"max_bundle_bytes", 1 << 10, 16 << 30, func(s *model.Settings) *int64 { return &s.MaxBundleBytes }, nil,
		"files that the controllers store for one job with `--sync` (`bundle_too_large`)"},
	{"max_bundle_share_bytes", 1 << 10, 1 << 44, func(s *model.Settings) *int64 { return &s.MaxBundleShareBytes }, nil,
		"stored files of one user, at most 3/4 of `bundle_space`; those that no job needs are deleted first (`bundle_share_used`)"},
	{"max_devices_in_host", 1, 4096, func(s *model.Settings) *int64 { return &s.MaxDevicesInHost }, nil,
		"devices of one host (`limit_exceeded`)"},
	{"max_env_bytes", 0, 512 << 10, func(s *model.Settings) *int64 { return &s.MaxEnvBytes }, nil,
		"environment of one job (`env_too_large`)"},
	{"max_finished", 0, 10_000_000, func(s *model.Settings) *int64 { return &s.MaxFinished }, nil,
		"finished jobs; the oldest are deleted, first the jobs of a user with more than a quarter"},
	{"max_finished_bytes", 1 << 20, 64 << 30, func(s *model.Settings) *int64 { return &s.MaxFinishedBytes }, nil,
		"memory of finished jobs; they are deleted as for `max_finished`"},
	{"max_hosts", 1, 100_000, func(s *model.Settings) *int64 { return &s.MaxHosts }, nil,
		"hosts (`limit_exceeded`)"},
	{"max_keep_ms", 0, dayMS, func(s *model.Settings) *int64 { return &s.MaxKeepMS }, nil,
		"longest time for which `--keep` holds the devices of a failed job; 0 disables it"},
	{"max_labels", 1, 4096, func(s *model.Settings) *int64 { return &s.MaxLabels }, nil,
		"labels of one device from one source (`limit_exceeded`)"},
	{"max_priority", 0, model.MaxPriority, func(s *model.Settings) *int64 { return &s.MaxPriority }, nil,
		"levels of `--priority` above it order only the jobs of their owner, unless an administrator has set them; needs `fair_turns`"},
	{"max_queued", 1, 1_000_000, func(s *model.Settings) *int64 { return &s.MaxQueued }, nil,
		"queued jobs (`queue_full`); users with few get up to a quarter more"},
	{"max_queued_bytes", 1 << 20, 16 << 30, func(s *model.Settings) *int64 { return &s.MaxQueuedBytes }, nil,
		"memory of queued jobs (`queue_full`); shared like `max_queued`"},
	{"max_requests", 1, 10_000_000, func(s *model.Settings) *int64 { return &s.MaxRequests }, nil,
		"stored request IDs; the oldest are deleted after `request_min_age_ms`, and until then new jobs are rejected (`queue_full`); shared like `max_queued`"},
	{"max_selectors", 1, 10_000, func(s *model.Settings) *int64 { return &s.MaxSelectors }, nil,
		"different selectors of queued jobs (`too_many_selectors`); shared like `max_queued`"},
	{"max_sheet_bytes", 0, 256 << 10, func(s *model.Settings) *int64 { return &s.MaxSheetBytes }, nil,
		"description of one device or host (`sheet_too_large`)"},
	{"max_sheets_bytes", 0, 16 << 20, func(s *model.Settings) *int64 { return &s.MaxSheetsBytes }, nil,
		"all descriptions of one host (`sheet_too_large`)"},
	{"max_tokens", 10, 1_000_000, func(s *model.Settings) *int64 { return &s.MaxTokens }, nil,
		"tokens and join codes (`limit_exceeded`)"},
	{"preempt_after_ms", 0, dayMS, func(s *model.Settings) *int64 { return &s.PreemptAfterMS }, nil,
		"a job with `--preemptible` runs at least this long before it is stopped for another; 10 min in a cluster that was upgraded"},
	{"private_output", 0, 1, nil, func(s *model.Settings) *bool { return &s.PrivateOutput },
		"1: only its owner and the users who share a group with the owner can read the output of a job; commands stay public"},
	{"request_min_age_ms", 15 * minuteMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.RequestMinAgeMS }, nil,
		"request IDs are stored for at least this time"},
	{"retain_disconnected_jobs", 0, 1, nil, func(s *model.Settings) *bool { return &s.RetainDisconnected },
		"0 marks jobs on a silent host as `lost` after `write_off_after_ms`, instead of `lost_after_ms`"},
	{"skip_full_gpus", 0, 1, nil, func(s *model.Settings) *bool { return &s.SkipFullGPUs },
		"1: jobs wait instead of getting a GPU of which processes outside rc hold more than half; 0: it is chosen last, as in a cluster that was upgraded"},
	{"smallest_first", 0, 1, nil, func(s *model.Settings) *bool { return &s.SmallestFirst },
		"1: a job gets the matching GPU with the least memory, and a set gets equal cards; 0: sizes do not count, as in a cluster that was upgraded"},
	{"unknown_after_ms", secondMS, hourMS, func(s *model.Settings) *int64 { return &s.UnknownAfterMS }, nil,
		"a device is `unknown` this long after its agent has disconnected"},
	{"unknown_silence_ms", 5 * secondMS, hourMS, func(s *model.Settings) *int64 { return &s.UnknownSilenceMS }, nil,
		"a device is `unknown` if its connected agent sends nothing for this time"},
	{"write_off_after_ms", 10 * secondMS, 30 * dayMS, func(s *model.Settings) *int64 { return &s.WriteOffAfterMS }, nil,
		"devices of a silent host are out of service after this time, and problems are posted to the chat; longer than `unknown_after_ms` and `unknown_silence_ms`"},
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
	filled.KeepResultsMS = s.KeepResults()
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
	value, _ := SettingValue(s, name)
	return value
}

// SettingIsSwitch reports whether a setting is a boolean, stored as 0 or 1.
func SettingIsSwitch(name string) bool {
	r := settingNamed(name)
	return r != nil && r.field == nil
}

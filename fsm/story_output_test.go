package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// describeEntry lists the results, the events and the changed rows of an entry.
func describeEntry(commands []stepCommand, results []command.Result, events []command.Event, before, after *View) string {
	outcomes := make([]string, len(results))
	for i, r := range results {
		outcomes[i] = resultWords(r)
		if len(commands) > 1 {
			outcomes[i] = fmt.Sprintf("%d %s", i+1, outcomes[i])
		}
	}
	happened := describeEvents(events)
	changed := changes(before, after)
	if len(happened)+len(changed) == 0 {
		changed = []string{"as before"}
	}
	return section("result", outcomes) + section("event", happened) + section("state", changed) + section("webhook", newWebhooks(before, after))
}

func newWebhooks(before, after *View) (out []string) {
	for w := after.NextWebhook(before.meta.LastWebhook); w != nil; w = after.NextWebhook(w.Number) {
		about := w.Device
		if w.Job != 0 {
			about = model.JobID(w.Job)
		}
		if w.Array != 0 {
			about = model.ArrayID(w.Array)
		}
		if w.Problem != nil {
			about = strings.TrimSpace(w.Problem.Key())
		}
		if w.Rack != "" {
			about = strings.TrimSpace(about + " (rack " + w.Rack + ")")
		}
		out = append(out, w.Kind.String()+" "+about+because(w.Reason))
	}
	return out
}

// describeEvents describes the events. Consecutive device changes share a line.
func describeEvents(events []command.Event) (out []string) {
	plain := func(e command.Event) bool { return e.Kind == command.EventDeviceState && e.Reason == "" }
	for i := 0; i < len(events); i++ {
		sentence := eventWords(events[i])
		for plain(events[i]) && i+1 < len(events) && plain(events[i+1]) {
			i++
			sentence = strings.Replace(sentence, " changed", ", "+events[i].Device+" changed", 1)
		}
		out = append(out, sentence)
	}
	return out
}

func resultWords(r command.Result) string {
	var about []string
	for i, j := range r.Jobs {
		words := j.ID() + " is " + j.State.String()
		if place := r.Positions[i]; place > 0 {
			words += fmt.Sprintf(" at place %d", place)
		}
		about = append(about, words)
	}
	if r.Array != nil {
		about = append(about, arrayWords(r.Array))
	}
	if r.Device != nil {
		about = append(about, r.Device.ID+" is "+r.Device.State.String())
	}
	head := "accepted"
	switch {
	case r.Code == command.NotPlaced:
		head = "accepted, " + string(r.Code)
	case r.Code == command.AlreadyEnded:
		head = "noted, " + string(r.Code)
	case r.Code != command.OK:
		head = "rejected, " + string(r.Code)
	}
	if r.Repeat {
		head += " before"
	}
	switch r.Kill {
	case command.KillCancelled:
		head += ", cancelled at once"
	case command.KillOrdered:
		head += ", its host is ordered to kill it"
	case command.KillFinalized:
		head += ", ended without its host"
	}
	if r.Message != "" {
		about = append(about, r.Explanation().String())
	}
	if len(about) == 0 {
		return head
	}
	return head + ": " + strings.Join(about, "; ")
}

// eventWords describes an event.
func eventWords(e command.Event) string {
	job, lease := model.JobID(e.Job), model.LeaseID(e.Lease)
	switch e.Kind {
	case command.EventEpoch:
		return fmt.Sprintf("%s leads in term %d", e.Reason, e.Term)
	case command.EventAgentRegistered:
		return fmt.Sprintf("the agent of %s registered as %s", e.Host, e.Instance)
	case command.EventJobQueued:
		return job + " was queued"
	case command.EventJobPlaced:
		return fmt.Sprintf("%s was placed on %s under %s", job, cmp.Or(e.Device, "host "+e.Host), lease)
	case command.EventJobRequeued:
		return fmt.Sprintf("%s returned to the queue, %s is not used again", job, lease)
	case command.EventJobStarted:
		return job + " started on " + e.Host
	case command.EventJobEnded:
		return job + " ended" + because(e.Reason)
	case command.EventJobLateResult:
		return fmt.Sprintf("%s: details were added after its end by %s", job, e.Host)
	case command.EventKillRequested:
		return fmt.Sprintf("%s is being killed by %s", job, e.Host)
	case command.EventLeaseEnded:
		return lease + " ended"
	case command.EventJobExtended:
		return job + " was extended"
	case command.EventHoldSilent:
		return "the client of " + job + " is silent"
	case command.EventHoldEnding:
		return job + " ends soon"
	case command.EventHoldContact:
		return "the client of " + job + " is in contact again"
	case command.EventJobIdle:
		return job + " is idle: " + e.Reason
	case command.EventJobInUse:
		return job + " is in use again"
	case command.EventService:
		return "service " + e.Service + " is " + e.Reason
	}
	return fleetEventWords(e)
}

func fleetEventWords(e command.Event) string {
	switch e.Kind {
	case command.EventDeviceState:
		if e.Reason != "" {
			return e.Device + " is in quarantine: " + e.Reason
		}
		return e.Device + " changed state"
	case command.EventDeviceRecovered:
		return e.Device + " returned automatically from " + e.Reason
	case command.EventRecoveryWithheld:
		return fmt.Sprintf("%s has used up its automatic returns and requires an operator: %s", e.Device, e.Reason)
	case command.EventLabels:
		return e.Device + " has new labels"
	case command.EventSettings:
		return "the settings changed"
	case command.EventInvariant:
		return "ALARM: the entry was undone: " + e.Reason
	case command.EventSheets:
		return e.Host + " has new usage sheets"
	case command.EventDeviceRetired:
		return e.Device + " was retired"
	case command.EventHostDrained:
		return e.Host + " is being drained" + because(e.Reason)
	case command.EventResults:
		return resultsWords(e)
	case command.EventFilesReady:
		return "the files of " + model.JobID(e.Job) + " are complete on " + e.Host
	case command.EventHostUndrained:
		return e.Host + " accepts jobs again"
	case command.EventWriteOffWithheld:
		return "ALARM: too many agents are silent at once, no host is written off: " + e.Reason
	case command.EventRackSilent:
		return "ALARM: rack " + e.Reason + " is silent"
	case command.EventRackContact:
		return "rack " + e.Reason + " is in contact again"
	case command.EventFeature:
		return "the cluster uses feature level " + e.Reason
	case command.EventMembers:
		return "the recorded controllers changed: " + e.Reason
	case command.EventCheckpoint:
		return "a majority of the voters agree"
	case command.EventDiverged:
		return "ALARM: controller " + e.Reason + " has a different state than the majority"
	case command.EventNoMajority:
		return "ALARM: the voters differ and no majority agrees"
	}
	return fmt.Sprintf("unknown event %d", e.Kind)
}

func because(reason string) string {
	if reason == "" {
		return ""
	}
	return ": " + reason
}

// changes describes the rows that changed.
func changes(before, after *View) []string {
	out := deviceChanges(before, after)
	out = append(out, jobChanges(before, after)...)
	out = append(out, agentChanges(before, after)...)
	return append(out, clusterChanges(before, after)...)
}

func deviceChanges(before, after *View) (out []string) {
	for _, id := range merged(before.devices.tree.Keys(), after.devices.tree.Keys()) {
		old, now := before.Device(id), after.Device(id)
		if now == nil {
			out = append(out, id+" "+old.State.String()+" -> removed")
			continue
		}
		was, is := "", deviceWords(after, now)
		if old != nil {
			was = deviceWords(before, old)
		}
		switch {
		case old == nil:
			is = "new -> " + is
		case was != is && old.State != now.State:
			is = old.State.String() + " -> " + is
		case was != is:
			is = "still " + is
		}
		if was != is {
			out = append(out, id+" "+is)
		}
		if a, b := labelWords(old), labelWords(now); a != b {
			out = append(out, id+" labels: "+b)
		}
	}
	return out
}

// deviceWords describes a device without its labels.
func deviceWords(v *View, d *model.Device) string {
	words := d.State.String()
	if d.State == model.DeviceUnhealthy {
		words += " (" + d.Reason.String() + because(d.Detail) + ")"
	}
	if l := v.Lease(d.Lease); l != nil {
		var jobs []string
		for _, n := range l.Jobs {
			jobs = append(jobs, model.JobID(n))
		}
		words += ", lease " + model.LeaseID(l.Number)
		if !l.Begun {
			words += " not started"
		}
		words += ", held by " + l.Holder + " for " + strings.Join(jobs, " and ")
	}
	if d.ClaimedBy != 0 {
		words += ", claimed by " + model.JobID(d.ClaimedBy)
	}
	if d.Suspect != "" {
		words += ", suspect: " + d.Suspect
	}
	if d.PauseEndUptimeMS != 0 {
		words += ", paused"
	}
	if d.Drain != nil {
		words += ", drained" + because(d.Drain.Reason)
	}
	if d.Absent {
		words += ", no longer declared by its host"
	}
	if d.BlockedBy != "" {
		words += ", blocked by " + d.BlockedBy
	}
	if d.MaxRuntimeS > 0 {
		words += ", ceiling " + span(d.MaxRuntimeS*1000)
	}
	return words
}

func labelWords(d *model.Device) string {
	if d == nil {
		return "none"
	}
	var words []string
	for _, l := range d.Declared {
		words = append(words, l.Key+"="+l.Value)
	}
	for _, l := range d.Detected {
		words = append(words, l.Key+"="+l.Value+" (detected)")
	}
	if len(words) == 0 {
		return "none"
	}
	return strings.Join(words, ", ")
}

func jobChanges(before, after *View) (out []string) {
	for _, n := range merged(before.jobs.tree.Keys(), after.jobs.tree.Keys()) {
		old, now := before.Job(n), after.Job(n)
		switch {
		case old == nil:
			out = append(out, now.ID()+" new -> "+jobWords(now))
		case now == nil:
			out = append(out, old.ID()+" "+old.State.String()+" -> removed")
		case jobWords(old) == jobWords(now):
		case old.State != now.State:
			out = append(out, now.ID()+" "+old.State.String()+" -> "+jobWords(now))
		default:
			out = append(out, now.ID()+" still "+jobWords(now))
		}
	}
	return out
}

// jobWords describes a job.
func jobWords(j *model.Job) string {
	words := []string{j.State.String()}
	switch {
	case j.State == model.JobQueued && j.Pinned != "":
		words[0] += " for " + j.Pinned
	case j.State == model.JobQueued:
		words[0] += " for " + j.Selector
	case j.State.Active():
		words[0] += " on " + cmp.Or(strings.Join(j.Devices, " and "), "host "+j.Host) + " under " + model.LeaseID(j.Lease)
	default:
		words = append(words, exitWords(j))
	}
	switch {
	case j.Kind == model.KindHold:
		words = append(words, "a hold")
	case j.Kind == model.KindCopy && j.Of != 0:
		words = append(words, "a copy of "+model.JobID(j.Of)+", as the user of "+j.Pinned)
	case j.Kind == model.KindCopy:
		words = append(words, "a copy, as the user of "+j.Pinned)
	}
	words = append(words, memberWords(j)...)
	if j.Gates&model.GateAfter != 0 {
		words = append(words, "waits for its parents")
	}
	if j.Preemptible && !j.State.Terminal() {
		words = append(words, "preemptible")
	}
	if len(j.Claim) > 0 {
		words = append(words, "claims "+strings.Join(j.Claim, " and "))
	}
	if j.Hold != 0 {
		words = append(words, "inside "+model.JobID(j.Hold))
	}
	words = append(words, keptWords(j)...)
	if j.SessionS != 0 && !j.State.Terminal() {
		words = append(words, "session "+span(j.SessionS*1000))
	}
	if j.SessionSilent && !j.State.Terminal() {
		words = append(words, "its client is silent")
	}
	if j.Idle != nil {
		words = append(words, "idle")
	}
	if len(j.Notify) > 0 && !j.State.Terminal() {
		words = append(words, "notifies "+strings.Join(j.Notify, " and "))
	}
	if j.Priority != 0 && j.State == model.JobQueued {
		words = append(words, fmt.Sprintf("priority %d", j.Priority))
	}
	if j.MaxRuntimeS > 0 && !j.State.Terminal() {
		words = append(words, "limit "+span(j.MaxRuntimeS*1000))
	}
	if j.KillRequested && !j.State.Terminal() {
		words = append(words, "being killed ("+j.KillBy+")")
	}
	if j.LateExitCode != nil {
		words = append(words, fmt.Sprintf("late exit code %d", *j.LateExitCode))
	}
	if j.State.Terminal() {
		if j.Origin != model.OriginJob {
			words = append(words, "origin "+j.Origin.String())
		}
		if j.Output != model.OutputNone {
			words = append(words, "output "+j.Output.String())
		}
	}
	return strings.Join(words, ", ")
}

func exitWords(j *model.Job) string {
	words := "exit code unknown"
	if j.ExitCode != nil {
		words = fmt.Sprintf("exit code %d", *j.ExitCode)
	}
	if j.SetupFailed {
		words += " of its set-up"
	}
	if j.EndReason != "" {
		words += " (" + j.EndReason + ")"
	}
	return words
}

// span formats a duration, such as 1h30m, 5m or 0s.
func span(ms int64) string {
	text := (time.Duration(ms) * time.Millisecond).String()
	text = strings.TrimSuffix(text, "m0s") + map[bool]string{true: "m"}[strings.HasSuffix(text, "m0s")]
	return strings.TrimSuffix(text, "h0m") + map[bool]string{true: "h"}[strings.HasSuffix(text, "h0m")]
}

// merged returns the sorted union of the keys.
func merged[K int | uint64 | string](a, b []K) []K {
	all := slices.Concat(a, b)
	slices.Sort(all)
	return slices.Compact(all)
}

package admin

import (
	"slices"
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// HostsOfRack returns the hosts of a rack, after its drain or before its undrain. similar contains, by rack, the hosts
// of racks with a nearly equal name that are not drained, or with undrain those that are.
func HostsOfRack(all []wire.Host, rack string, undrain bool) (names []string, similar map[string][]string) {
	similar = map[string][]string{}
	for _, h := range all {
		switch drained := h.Drain != nil; {
		case h.Rack == rack, model.SameRack(h.Rack, rack) && drained: // below feature level 4, a cluster drains only the equal name
			names = append(names, h.Name)
		case model.RoughRackKey(h.Rack) == model.RoughRackKey(rack) && drained == undrain:
			similar[h.Rack] = append(similar[h.Rack], h.Name)
		}
	}
	return names, similar
}

// Remaining lists the jobs that use the devices and the uploads of their hosts, "" for none. withHosts
// names each device by its ID.
func Remaining(devices []wire.DeviceView, withHosts bool) string {
	var jobs []string
	used := map[string][]string{} // by element of jobs
	for _, d := range devices {
		if d.JobID == "" {
			continue
		}
		job := textfmt.Owned(d.Holder, d.Kind, d.JobID)
		if used[job] == nil {
			jobs = append(jobs, job)
		}
		used[job] = append(used[job], d.Device.ID)
	}
	for i, job := range jobs {
		names := textfmt.DeviceRanges(used[job])
		if !withHosts {
			host, _ := model.SplitDeviceID(used[job][0])
			names = strings.ReplaceAll(names, host+":", "")
		}
		jobs[i] += " on " + names
	}
	for _, d := range DrainedHosts(devices) {
		for _, id := range d.Drain.Pending().Uploading {
			jobs = append(jobs, "the upload of the results of "+id)
		}
	}
	return strings.Join(jobs, ", ")
}

// StoppedLines says which jobs the drains of some hosts stop, and when. Jobs with the same fate share
// a line.
func StoppedLines(plans []*wire.DrainPlan) (lines []string) {
	var effects []string
	jobs := map[string][]string{} // by element of effects
	for _, plan := range plans {
		for _, j := range plan.Jobs {
			if !plan.Stops(j) {
				continue
			}
			effect, name := plan.EffectText(j), textfmt.Owned(j.Job.Submitter, j.Job.Kind, j.Job.ID)
			if j.Job.Service != "" {
				name += " (service " + j.Job.Service + ")"
			}
			if jobs[effect] == nil {
				effects = append(effects, effect)
			}
			jobs[effect] = append(jobs[effect], name)
		}
	}
	for _, effect := range effects {
		subject := strings.Join(jobs[effect], ", ")
		if len(jobs[effect]) > 1 {
			subject = "each of " + subject
		}
		lines = append(lines, subject+" "+effect)
	}
	return lines
}

// DrainedHosts returns one device of each drained host.
func DrainedHosts(devices []wire.DeviceView) (first []wire.DeviceView) {
	for _, d := range devices {
		if d.Drain != nil && !slices.ContainsFunc(first, func(other wire.DeviceView) bool { return other.Device.Host == d.Device.Host }) {
			first = append(first, d)
		}
	}
	return first
}

package fsm

import (
	"slices"
	"strconv"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/model/selector"
)

// hostSize contains a host's memory in bytes and its CPU count. Unreported values are 0.
type hostSize struct {
	host         string
	memory, cpus int64
}

func sizeOf(d *model.Device) hostSize {
	number := func(key string) int64 {
		text, _ := d.Label(key)
		n, _ := strconv.ParseInt(text, 10, 64) // 0 if the label is missing
		return n
	}
	return hostSize{d.Host, number(model.MemoryLabel), number(model.CPUsLabel)}
}

func (h hostSize) suits(s *model.JobSpec) bool {
	return h.memory >= s.MemoryBytes && h.cpus >= int64(s.CPUs)
}

// describe formats h, such as "64G of memory and 16 CPUs", omitting resources that s does not
// request.
func (h hostSize) describe(s *model.JobSpec) string {
	var parts []string
	if s.MemoryBytes != 0 {
		parts = append(parts, model.FormatMemory(h.memory)+" of memory")
	}
	if s.CPUs != 0 {
		parts = append(parts, textfmt.Count(int(h.cpus), "CPU"))
	}
	return strings.Join(parts, " and ")
}

// wanted formats a job's memory and CPU request for a message.
func wanted(s *model.JobSpec) string {
	return hostSize{memory: s.MemoryBytes, cpus: int64(s.CPUs)}.describe(s)
}

// checkHostSize rejects a job whose device is on a host with too little memory or too few CPUs.
func (t *txn) checkHostSize(device string, s *model.JobSpec) outcome {
	d := t.devices.get(device)
	if d == nil || sizeOf(d).suits(s) {
		return outcome{}
	}
	return reject(command.NoMatchingDevice, "the job needs %s, and host %s has %s; request less, or use another host", wanted(s), d.Host, sizeOf(d).describe(s)).
		with(steps.ListDevices)
}

// checkRequirementsInside rejects a job whose resource request does not fit its enclosing hold or
// job h.
func (t *txn) checkRequirementsInside(s *model.JobSpec, h *model.Job) outcome {
	switch {
	case s.NoGPU && model.CountDevices(h.Devices) > 0:
		return reject(command.BadRequest, "a job inside %s %s gets its devices; omit --gpus 0, or run the job outside", h.Kind, h.ID())
	case h.MemoryBytes != 0 && s.MemoryBytes > h.MemoryBytes:
		return reject(command.BadRequest, "%s %s is limited to %s of memory; request less", h.Kind, h.ID(), model.FormatMemory(h.MemoryBytes))
	}
	if a := t.checkVRAM(devicesInside(s, h), s); a.Code != command.OK {
		return a
	}
	return t.checkHostSize(h.Devices[0], s)
}

// blameRequirements rewrites a NoMatchingDevice message if the job's slot, memory or CPU request
// caused the rejection.
func (t *txn) blameRequirements(s *model.JobSpec, a outcome) outcome {
	if a.Code != command.NoMatchingDevice || !s.HasRequirements() {
		return a
	}
	if unmet := t.unmetRequirement(s); !unmet.IsZero() {
		a.Message = unmet.Text
		if len(unmet.Steps) > 0 {
			a.Steps = unmet.Steps
		}
	} else if s.PerHost() > 1 || s.Hosts > 1 {
		a.Message = "among the hosts with " + wanted(s) + ", " + a.Message
	}
	return a
}

// unmetRequirement explains why no host meets a job's slot, memory or CPU request. It is zero if
// a host does, or if the request is not the cause. The selector must be valid.
func (v *View) unmetRequirement(s *model.JobSpec) suggest.Message {
	if !s.HasRequirements() || s.Selector == "" {
		return suggest.Message{}
	}
	// Match without the memory and CPU terms, to see whether they are the cause.
	submitted := model.WithoutProtocol(s.Selector)
	anySize := model.JobSpec{Selector: submitted, NoGPU: s.NoGPU, VRAMBytes: s.VRAMBytes, Count: s.Count, Hosts: s.Hosts}
	anySize.SelectHosts()
	parsed, err := v.parseSelector(anySize.Selector)
	if err != nil {
		return suggest.Message{}
	}
	largest, suits := v.largestHost(parsed, s)
	switch {
	case suits, largest.host == "" && !s.NoGPU:
		return suggest.Message{}
	case largest.host != "":
		return suggest.Textf("no matching host has %s; the largest is %s with %s; request less", wanted(s), largest.host, largest.describe(s))
	case v.meta.Feature < command.LevelSlots:
		return suggest.Textf("jobs without a GPU need feature level %d; upgrade all controllers", command.LevelSlots)
	case !slices.ContainsFunc(v.Slots(), func(d *model.Device) bool { return !d.Absent }):
		return suggest.Text("no host has slots for jobs without a GPU; set cpu_slots in agent.yaml of a host and restart its agent, or run the job on a device")
	}
	return suggest.Textf("no host with slots matches %q", short(submitted)).With(suggest.RC("List the slots", "devices", "--slots"))
}

// largestHost returns a matching host that is large enough for the job, and true. If there is none,
// it returns the closest host, comparing memory up to the requested amount and then CPUs.
func (v *View) largestHost(sel selector.Selector, s *model.JobSpec) (largest hostSize, suits bool) {
	for _, d := range v.devices.scan {
		if d.Absent || !sel.MatchStable(d.Label) {
			continue
		}
		h := sizeOf(d)
		if h.suits(s) {
			return h, true
		}
		memory, most := min(h.memory, s.MemoryBytes), min(largest.memory, s.MemoryBytes)
		winsOnCPUs := memory == most && h.cpus > largest.cpus
		if largest.host == "" || memory > most || winsOnCPUs {
			largest = h
		}
	}
	return largest, false
}

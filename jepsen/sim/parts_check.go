package sim

import (
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/model"
)

// This file checks the parts of GPUs. It derives their overlap from their names, and uses neither
// the labels of the lease table nor its functions.

// division splits a device's name or ID into its GPU and its number of parts, which is "" for a
// whole GPU.
func division(device string) (gpu, parts string) {
	gpu, part, _ := strings.Cut(device, "-")
	_, parts, _ = strings.Cut(part, "of")
	return gpu, parts
}

func isPart(device string) bool { return strings.Contains(device, "-") }

func sameGPU(a, b string) bool {
	gpuA, _ := division(a)
	gpuB, _ := division(b)
	return gpuA == gpuB
}

// overlap reports whether two devices belong to different divisions of one GPU.
func overlap(a, b string) bool {
	_, partsA := division(a)
	_, partsB := division(b)
	return sameGPU(a, b) && partsA != partsB
}

func sharesMemory(a, b string) bool { return a == b || overlap(a, b) }

// overlapping returns the devices that overlap the one with this ID.
func overlapping(devices []*model.Device, id string) []*model.Device {
	return filter(devices, func(d *model.Device) bool { return overlap(d.ID, id) })
}

// parts checks that law 1 holds across divisions, that no device waits for a lease that has ended,
// and that only eligible jobs get parts.
func (s *step) parts() {
	if !s.w.options.parts {
		return
	}
	devices := s.now.Devices()
	for _, d := range devices {
		leased := filter(overlapping(devices, d.ID), func(e *model.Device) bool { return e.Lease != 0 })
		switch {
		case len(leased) > 0 && d.Lease != 0:
			s.fail("law 1: %s has lease %d, and %s has lease %d on the same GPU", d.ID, d.Lease, leased[0].ID, leased[0].Lease)
		case len(leased) == 0 && d.BlockedBy != "":
			s.fail("law 6: %s waits for %s, but no other division of its GPU has a lease", d.ID, d.BlockedBy)
		case len(leased) > 0 && s.old.Device(d.ID) == nil:
			s.w.count("new " + kindOf(d.ID) + " waits for a lease on a " + kindOf(leased[0].ID))
		}
	}
	for _, j := range s.now.Active() {
		if was := s.old.Job(j.Number); was == nil || was.Lease != j.Lease {
			s.placedWithParts(j)
		}
	}
}

func kindOf(device string) string {
	if isPart(device) {
		return "part"
	}
	return "whole GPU"
}

// placedWithParts checks that a job has a part only as its one device, and only if it names the
// part or has stated a size that fits.
func (s *step) placedWithParts(j *model.Job) {
	if j.Hold != 0 || j.HeldAfter != 0 || len(j.Devices) == 0 { // it has the devices of another job, or none
		return
	}
	if !slices.ContainsFunc(j.Devices, isPart) {
		if j.VRAMBytes != 0 {
			s.w.count("job with --vram on whole GPUs")
		}
		return
	}
	part := s.now.Device(j.Devices[0])
	size, _ := part.Label("vram")
	switch {
	case len(j.Devices) > 1 || j.Hosts > 1:
		s.fail("job %d has a part among several devices: %v", j.Number, j.Devices)
	case j.Pinned == part.ID:
		s.w.count("job on a part by name")
	case j.VRAMBytes == 0:
		s.fail("job %d got the part %s, and did not ask to share a GPU", j.Number, part.ID)
	case j.VRAMBytes > bytesOf(size) && len(all[command.AgentRegister](s)) == 0: // a registration may have changed the size
		s.fail("job %d needs %d bytes, and got the part %s with %s", j.Number, j.VRAMBytes, part.ID, size)
	}
	for kind, is := range map[string]bool{
		"job with --vram": j.VRAMBytes != 0, "hold": j.Kind == model.KindHold, "member of an array": j.InArray(),
		"preemptible job": j.Preemptible, "service": j.Serves != nil, "next attempt": j.Attempt > 0,
	} {
		if is {
			s.w.count(kind + " on a part")
		}
	}
}

// otherDivisions checks law 1 for a live process tree: no device that overlaps its own can get a job.
func (x *checker) otherDivisions(t *job, id string) {
	if !x.w.options.parts {
		return
	}
	for _, d := range overlapping(x.last.Devices(), id) {
		if d.InPool() {
			x.w.fail("law 1: %d/%d runs on %s, but %s is %s", t.key.Job, t.key.Lease, id, d.ID, d.State)
		}
	}
}

// superseded reports whether another division of a device's GPU has replaced it.
func (s *step) superseded(d *model.Device) bool {
	declared := func(e *model.Device) bool { return !e.Absent }
	return slices.ContainsFunc(overlapping(s.now.Devices(), d.ID), declared)
}

// passedOn checks law 7 for a superseded device: a fault that needs an operator stays with the GPU.
func (s *step) passedOn(was *model.Device) {
	s.w.count("device superseded")
	needsOperator := slices.ContainsFunc(was.Faults, func(f model.Fault) bool { return f.Check == model.CheckNone })
	if was.State != model.DeviceUnhealthy || !needsOperator || s.confirmed(was) {
		return
	}
	for _, d := range overlapping(s.now.Devices(), was.ID) {
		if !d.Absent && d.Reason != model.ReasonFault && !s.confirmed(d) {
			s.fail("law 7: %s had a fault, and %s replaces it without one", was.ID, d.ID)
		}
	}
	s.w.count("fault passed on to another division")
}

// takesOverQuarantine reports whether d may inherit a quarantine from a device that the entry retires.
func (s *step) takesOverQuarantine(d *model.Device) bool {
	return slices.ContainsFunc(overlapping(s.old.Devices(), d.ID), func(old *model.Device) bool {
		return s.now.Device(old.ID) == nil && (old.State == model.DeviceUnhealthy || old.Lease != 0)
	})
}

// sharedFault checks that a reported fault takes out all parts of its GPU.
func (s *step) sharedFault(f *command.DeviceFault) {
	for _, d := range s.now.Devices() {
		if d.ID == f.Device || !sameGPU(d.ID, f.Device) || s.old.Device(d.ID) == nil || s.confirmed(d) {
			continue
		}
		if d.State != model.DeviceUnhealthy {
			s.fail("law 7: %s was reported as faulty, and %s is %s", f.Device, d.ID, d.State)
		}
		s.w.count("fault shared with another part")
	}
}

// names reports whether an operator's command for a device or a whole GPU applies to d.
func names(device string, d *model.Device) bool {
	return device == d.ID || (!isPart(device) && sameGPU(device, d.ID))
}

// finalDivision checks that an idle cluster has no rows left from a GPU's earlier divisions.
func (w *World) finalDivision(h *host, gpu string) {
	v := w.checker.last
	want := model.DeviceID(h.name, gpu)
	if parts := h.partNames(gpu); parts != nil {
		want = model.DeviceID(h.name, parts[0])
	}
	if stale := overlapping(v.Devices(), want); len(stale) > 0 {
		w.fail("%s is in the table, but its host declares %s", stale[0].ID, want)
	}
}

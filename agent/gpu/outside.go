package gpu

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"

	"rcd/agent/probe"
	"rcd/model"
)

// This file finds GPUs that programs use without a lease.

const (
	// OutsideEvery is the interval at which Outside should be called.
	OutsideEvery = 3 * time.Second
	// A GPU is used outside rc if one process has outsideBytes, which is more than a browser has, or if
	// all together have one of outsideParts of its memory.
	outsideBytes = 1 << 30
	outsideParts = 4
	// It also is while it computes without a lease: from busyUtilization in busyReads reads in a row, so
	// that the last second of a job does not count.
	busyUtilization = 0.5
	busyReads       = 2
	// Each change of the label is an entry in the cluster's log. After changeBurst of them, there is one
	// per changeEvery, except that the label always appears at once.
	changeBurst = 4
	changeEvery = time.Minute
)

const unknownProcess = "an unknown process"

// outsider is a substantial use of a GPU without a lease; zero: there is none.
type outsider struct {
	name  string // of the largest process
	pid   int    // 0: the driver lists none
	bytes uint64 // of that process, or without a process; 0: not reported
}

// String returns a text such as "python (pid 4711, 22 GiB)".
func (o outsider) String() string {
	var details []string
	if o.pid != 0 {
		details = append(details, fmt.Sprintf("pid %d", o.pid))
	}
	switch {
	case o.bytes >= 1<<30:
		details = append(details, fmt.Sprintf("%d GiB", (o.bytes+1<<29)>>30))
	case o.bytes > 0:
		details = append(details, fmt.Sprintf("%d MiB", o.bytes>>20))
	}
	return fmt.Sprintf("%s (%s)", o.name, strings.Join(details, ", "))
}

// resembles reports whether both are the same process with about the same memory.
func (o outsider) resembles(other outsider) bool {
	return o.name == other.name && o.pid == other.pid && max(o.bytes, other.bytes)/4*3 <= min(o.bytes, other.bytes)
}

// outside is the use of a GPU without a lease.
type outside struct {
	now   outsider  // in the last read
	shown outsider  // in the label
	paid  time.Time // when the changes so far are within the rate of changeEvery
	full  fullness
}

// update takes the result of a read that has begun at a time. active: l has not ended, or has left something.
// busy is the number of the latest reads in which the GPU computed without a lease.
func (o *outside) update(use probe.Use, begun time.Time, l *lease, active bool, busy int) {
	hidden := unowned(use)
	if active {
		hidden = min(hidden, l.Unowned) // the rest may be the job's
	}
	others := slices.DeleteFunc(slices.Clone(use.Processes), func(p probe.Process) bool {
		whose := l.Seen[p.PID]
		inActiveLease := active && whose.Leased
		inOtherJob := !whose.Leased && whose.Job != 0
		return inActiveLease || inOtherJob || system[p.Command]
	})
	o.now = findOutsider(others, hidden, use.TotalBytes, !active && busy >= busyReads)

	if o.full.update(o.full.filler(use, l, others, hidden), begun) {
		o.shown = o.now // the labels change anyway, and must not contradict each other
	}

	now := time.Now()
	appears := o.shown == outsider{}
	rateLimited := !appears && o.paid.Sub(now) > (changeBurst-1)*changeEvery
	if o.now.resembles(o.shown) || rateLimited {
		return
	}
	if o.paid.Before(now) {
		o.paid = now
	}
	o.shown, o.paid = o.now, o.paid.Add(changeEvery)
	o.full.rename()
}

// updateOutside updates a GPU's use outside rc from a read that updateLease has already applied to
// each device. The caller holds mu.
func (h *Health) updateOutside(s *state, o observation, updates []leaseUpdate) {
	sized := s.withHostMemory(o.use)
	var foreign probe.Use
	if len(s.tenancies) > 1 {
		foreign = h.foreignUse(s, sized, o, updates)
	}
	if size := h.partSize(s); size > 0 {
		ofPart := foreign
		ofPart.TotalBytes = size
		s.partsOutside.update(ofPart, o.begun, &lease{}, false, s.busy)
	}
	partInUse := slices.ContainsFunc(updates, func(u leaseUpdate) bool { return u.parts > 1 && u.underway })
	for _, u := range updates {
		switch {
		case u.parts > 1:
			h.meterNeighbors(u.name, o.use, u.judged.Seen)
			h.meterOutside(u.name, foreign, u.judged.Seen, o.wsl)
		case partInUse:
			s.outside.update(foreign, o.begun, &lease{}, false, s.busy)
		default:
			s.outside.update(sized, o.begun, u.judged, u.underway || u.judged.Dirty, s.busy)
			h.meterOutside(u.name, o.use, u.judged.Seen, o.wsl)
		}
	}
}

// outsideOf returns the use without a lease that concerns a device. The caller holds mu.
func (h *Health) outsideOf(device string) *outside {
	card, parts := h.devices.Card(device)
	if parts > 1 && len(h.devices.Parts(card)) > 0 {
		return &h.of(card).partsOutside
	}
	return &h.of(card).outside
}

// outsideLabels returns a label for each GPU and part for which shown returns an outsider.
func (h *Health) outsideLabels(key string, shown func(*outside) outsider) map[string]map[string]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	all := map[string]map[string]string{}
	for card := range h.gpus {
		for _, device := range h.devices.Names(card) {
			if who := shown(h.outsideOf(device)); who != (outsider{}) {
				all[device] = map[string]string{key: who.String()}
			}
		}
	}
	return all
}

// findOutsider returns the use of a GPU with total bytes by processes, and by hidden bytes without a
// process, if it is substantial.
func findOutsider(processes []probe.Process, hidden, total uint64, busy bool) outsider {
	sum := hidden
	var largest probe.Process
	for _, p := range processes {
		sum += p.UsedBytes
		if largest.PID == 0 || p.UsedBytes > largest.UsedBytes {
			largest = p
		}
	}
	filled := total > 0 && sum >= max(total/outsideParts, outsideBytes)
	found := outsider{name: cmp.Or(printable(largest.Command), unknownProcess), pid: largest.PID, bytes: largest.UsedBytes}
	switch {
	case largest.UsedBytes >= outsideBytes:
	case filled && largest.UsedBytes == 0: // the driver does not report the memory of each process
		found.bytes = hidden
	case filled && hidden > sum/2:
		found = outsider{name: unknownProcess, bytes: hidden}
	case !filled && (!busy || largest.PID == 0):
		return outsider{}
	}
	return found
}

// printable replaces what would change the layout of a text. A process chooses its own name.
func printable(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, name)
}

// Outside reads the use of all GPUs, and returns model.UsedOutsideLabel for each one that is used
// without a lease. If a GPU does not respond, its label stays.
func (h *Health) Outside(ctx context.Context) (map[string]map[string]string, error) {
	h.readAll(ctx, h.names, false)
	return h.outsideLabels(model.UsedOutsideLabel, func(o *outside) outsider { return o.shown }), nil
}

// Warnings returns a line for each GPU of devices that was used without a lease in its last read.
func (h *Health) Warnings(devices []string) (lines []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, device := range devices {
		if who := h.outsideOf(device).now; h.of(device).responds && who != (outsider{}) {
			lines = append(lines, fmt.Sprintf("%s is also used outside rc, by %s; the job may be slow or run out of GPU memory", device, who))
		}
	}
	return lines
}

package session

import (
	"context"
	"errors"
	"slices"
	"sync"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// PendingUpdates contains the hosts with proposed facts whose outcome is not known yet. For these
// hosts, the lease table does not show which facts need an entry. If a label changed and changed
// back, the table would keep the first change, and no agent would correct it. So everything that
// such a host reports is proposed.
//
// Each term has its own PendingUpdates: proposals of an older term are applied before it or never.
// The proposals of a leader are applied in order, so the outcome of one also settles all earlier
// ones. The zero value is empty. All methods may be called concurrently.
type PendingUpdates struct {
	mu    sync.Mutex
	next  uint64
	hosts map[string]pendingRange // at most the hosts that were attached in this epoch
}

type pendingRange struct{ proposed, settled uint64 }

// Has reports whether a pending proposal may change the facts of a host.
func (d *PendingUpdates) Has(host string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, any := d.hosts[host]
	return any
}

// Begin is called before a proposal, and settle when its outcome is known.
func (d *PendingUpdates) Begin(host string) (settle func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hosts == nil {
		d.hosts = map[string]pendingRange{}
	}
	d.next++
	mine := d.next
	d.hosts[host] = pendingRange{mine, d.hosts[host].settled}
	return func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		w, any := d.hosts[host]
		if w.settled = max(w.settled, mine); !any || w.settled >= w.proposed {
			delete(d.hosts, host)
			return
		}
		d.hosts[host] = w
	}
}

// FactTable is the view of the lease table that facts are compared with.
type FactTable interface {
	Device(id string) *model.Device
	// DevicesOfGPU returns the device with an ID, if it exists, and the parts of the GPU with that ID.
	DevicesOfGPU(id string) []*model.Device
	// Sheet returns the usage sheet for a device: its own, or that of its host, or nil.
	Sheet(d *model.Device) *model.Sheet
}

// FactChanges returns the commands that store the facts of an agent process, in order. With all, they
// contain every fact, because pending proposals may change the table; otherwise only those that
// differ.
func FactChanges(table FactTable, host, instance string, f wire.Facts, all bool) (commands []any) {
	if sets := differingLabels(table, host, f.Labels, all); len(sets) > 0 {
		commands = append(commands, &command.LabelsReplace{Host: host, Instance: instance, Source: model.Detected, Sets: sets})
	}
	if sheets := differingSheets(table, host, f.Sheets, all); len(sheets) > 0 {
		commands = append(commands, &command.SheetPut{Host: host, Instance: instance, Sheets: sheets})
	}
	return commands
}

// differingLabels returns the sets of detected labels that differ from the table, or all. Removed
// devices have no row and are omitted.
func differingLabels(table FactTable, host string, reported []model.DeviceLabels, all bool) (sets []model.DeviceLabels) {
	for _, d := range reported {
		row := table.Device(model.DeviceID(host, d.Name))
		if row != nil && (all || !slices.Equal(labelsOf(row.Detected), d.Labels)) {
			sets = append(sets, d)
		}
	}
	return sets
}

// differingSheets is differingLabels for usage sheets. A divided GPU has a sheet, but no row.
func differingSheets(table FactTable, host string, reported []model.SheetText, all bool) (sheets []model.SheetText) {
	for _, s := range reported {
		if s.Name != "" && len(table.DevicesOfGPU(model.DeviceID(host, s.Name))) == 0 {
			continue
		}
		if all || bodyOf(table, host, s.Name) != s.Body {
			sheets = append(sheets, s)
		}
	}
	return sheets
}

// FactsOf returns the stored facts of the devices in a hello.
func FactsOf(table FactTable, hello wire.Hello) wire.Facts {
	f := wire.Facts{Sheets: []model.SheetText{{Body: bodyOf(table, hello.Host, "")}}}
	for _, d := range slices.Concat(hello.Devices, hello.Slots) {
		if row := table.Device(model.DeviceID(hello.Host, d.Name)); row != nil {
			f.Labels = append(f.Labels, model.DeviceLabels{Name: d.Name, Labels: labelsOf(row.Detected)})
			f.Sheets = append(f.Sheets, model.SheetText{Name: d.Name, Body: bodyOf(table, hello.Host, d.Name)})
		}
	}
	return f
}

// bodyOf returns the sheet with exactly this name, without the fallback from a device to its host.
func bodyOf(table FactTable, host, name string) string {
	sheet := table.Sheet(&model.Device{ID: model.DeviceID(host, name), Host: host})
	if sheet == nil || sheet.Name != name {
		return ""
	}
	return sheet.Body
}

// labelsOf returns the labels of a row in the form of a report, sorted by key.
func labelsOf(rows []model.Label) []model.KV {
	out := make([]model.KV, 0, len(rows))
	for _, l := range rows {
		out = append(out, model.KV{Key: l.Key, Value: l.Value})
	}
	return out
}

// Kinds of work that does not concern a single job, in addition to the kinds of actions.
const (
	workProof ActionKind = 240 + iota
	workFacts
	workFault
	workDrain
)

// facts proposes reported facts and responds.
func (s *controlSession) facts(f wire.Facts) {
	s.work(workKey{kind: workFacts}, "facts of a host", func(ctx context.Context) (wire.AgentMessage, error) {
		index, err := s.hub.backend.Facts(ctx, s.hello.Host, s.hello.Instance, f)
		r, err := refused(err)
		return wire.AgentMessage{FactsAck: &wire.FactsAck{Seq: f.Seq, Index: index, Code: r.Code, Message: r.Message}}, err
	})
}

// fault proposes the fault of a device and responds.
func (s *controlSession) fault(f model.Fault) {
	s.work(workKey{kind: workFault, device: f.Device}, "fault of "+f.Device, func(ctx context.Context) (wire.AgentMessage, error) {
		r, err := refused(s.hub.backend.Fault(ctx, s.hello.Host, s.hello.Instance, f))
		return wire.AgentMessage{FaultAck: &wire.FaultAck{Fault: f, Code: r.Code, Message: r.Message}}, err
	})
}

// drain proposes the drain of a host and responds.
func (s *controlSession) drain(d wire.HostDrain) {
	s.work(workKey{kind: workDrain}, "drain of a host", func(ctx context.Context) (wire.AgentMessage, error) {
		jobs, err := s.hub.backend.Drain(ctx, s.hello.Host, d)
		r, err := refused(err)
		ack := &wire.HostDrainAck{HostDrain: d, Jobs: jobs, Code: r.Code, Message: r.Message}
		if d.Shutdown {
			ack.Stopping, ack.Storing = s.awaitedAtShutdown(jobs)
		}
		return wire.AgentMessage{DrainAck: ack}, err
	})
}

// awaitedAtShutdown returns these fields of wire.HostDrainAck for its Jobs.
func (s *controlSession) awaitedAtShutdown(jobs []uint64) (stopping, storing []uint64) {
	s.mu.Lock()
	term := s.role.Term
	s.mu.Unlock()
	desired, known := s.hub.backend.Desired(s.hello.Host, term)
	if !known { // the next leader decides
		return jobs, jobs
	}
	for _, job := range jobs {
		switch i := slices.IndexFunc(desired, func(d Desired) bool { return d.Job == job }); {
		case i < 0:
			storing = append(storing, job)
		case desired[i].Kill.Cause.Returns():
			stopping = append(stopping, job)
		}
	}
	return stopping, storing
}

// refused separates a refusal, which the agent receives, from other errors.
func refused(err error) (Refusal, error) {
	var refusal *Refusal
	if errors.As(err, &refusal) {
		return *refusal, nil
	}
	return Refusal{}, err
}

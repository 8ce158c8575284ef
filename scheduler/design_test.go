package scheduler

import (
	"fmt"
	"os"
	"reflect"
	"strings"
	"testing"

	"rcd/model"
)

const minuteMS = minute * 1000

// example is the cluster of DESIGN.md. It reports changes to the scheduler as fsm does.
type example struct {
	*Scheduler
	jobs    map[uint64]*model.Job
	devices map[string]*model.Device
}

// newExample returns the cluster at the end of the drain, before the pass, and the table of its queue.
func newExample() (e example, queue string) {
	e = example{New(nil), map[uint64]*model.Job{}, map[string]*model.Device{}}
	for _, on := range switchesOf(e.Scheduler) {
		on.SetBool(true)
	}
	e.TakeTurns(30*minuteMS, Kept{})
	for i := range 4 {
		d := &model.Device{ID: fmt.Sprint("box:gpu", i), Host: "box", State: model.DeviceReady}
		d.Declared = []model.Label{{Key: "vendor", Value: "nvidia"}}
		e.devices[d.ID] = d
		e.PutDevice(d)
	}
	for i, spec := range []model.JobSpec{
		{Submitter: "ann", MaxRuntimeS: 2 * hour},
		{Submitter: "ann", MaxRuntimeS: 50 * minute},
		{Submitter: "bob", MaxRuntimeS: 8 * hour, Count: 4},
		{Submitter: "eve", MaxRuntimeS: 4 * hour},
		{Submitter: "eve", MaxRuntimeS: 45 * minute},
		{Submitter: "ann", MaxRuntimeS: 12 * hour, Preemptible: true},
	} {
		j := &model.Job{Number: uint64(i + 1), JobSpec: spec, QueueAtMS: int64(i) * minuteMS, Large: spec.Count > 2}
		j.Selector, j.RuntimeRequested = "vendor=nvidia", true
		if e.turns.owners[PartyOf(j)] == nil {
			e.SetSince(PartyOf(j), j.QueueAtMS)
		}
		e.jobs[j.Number] = j
		e.Add(j)
		if i == 0 {
			e.pass(0)
			continue
		}
		queue += fmt.Sprintf("| j-%d | %d | %s | %d | %d min |\n", j.Number, i, partyText(PartyOf(j)), j.PerHost(), j.MaxRuntimeS/minute)
	}
	return e, queue
}

func partyText(party string) string { return strings.ReplaceAll(party, "\x00", ", ") }

// switchesOf returns the exported booleans of a scheduler by name.
func switchesOf(s *Scheduler) map[string]reflect.Value {
	switches := map[string]reflect.Value{}
	for field, value := range reflect.ValueOf(s).Elem().Fields() {
		if field.IsExported() && value.Kind() == reflect.Bool {
			switches[field.Name] = value
		}
	}
	return switches
}

func (e example) set(d *model.Device) {
	e.devices[d.ID] = d
	e.SetDeviceState(d)
}

// finish ends the job on a device.
func (e example) finish(id string) {
	d := *e.devices[id]
	e.Use(PartyOf(e.jobs[d.Lease]), -1)
	d.State, d.Lease, d.FreeByMS = model.DeviceReady, 0, 0
	e.set(&d)
}

// pass runs a pass, and returns its decisions.
func (e example) pass(nowMS int64) (text string) {
	decide := func(verb string, change func(model.Device, *model.Job) *model.Device) func(uint64, []string) {
		return func(number uint64, ids []string) {
			j := e.jobs[number]
			e.Remove(j)
			for _, id := range ids {
				e.set(change(*e.devices[id], j))
			}
			e.Use(PartyOf(j), len(ids))
			e.SetSince(PartyOf(j), nowMS)
			text += fmt.Sprintf("j-%d %s %s\n", number, verb, strings.Join(ids, " "))
		}
	}
	start := func(d model.Device, j *model.Job) *model.Device { return occupied(&d, j, nowMS) }
	claim := func(d model.Device, j *model.Job) *model.Device {
		d.ClaimedBy = j.Number
		return &d
	}
	e.PlaceOrClaim(nowMS, decide("starts on", start), decide("claims", claim))
	if r := e.Reservation(); r != nil && r.Promise {
		text += fmt.Sprintf("j-%d is promised %s by minute %d\n", r.Job, strings.Join(r.Devices, " "), r.UntilMS/minuteMS)
	}
	return text
}

// groups draws the groups of the queue.
func (e example) groups() (text string) {
	roles := map[role]string{ordinary: "ordinary", background: "background"}
	for _, t := range e.targets.Scan {
		text += "target " + strings.Replace(t.text, setPrefix, "for sets, ", 1) + "\n"
		for _, c := range t.classes {
			text += fmt.Sprintf("  class %d GPU, %s\n", c.needs.devices(), roles[c.needs.role])
			for _, b := range c.bands {
				text += fmt.Sprintf("    band up to %d min\n", b.edge/minute)
				for _, l := range b.lanes {
					key := e.turns.of(l.owner, l.head, l.ranking).Key % backgroundAt
					text += fmt.Sprintf("      lane %s: j-%d, turn %d\n", partyText(l.owner.name), l.head.Number, key/minuteMS)
				}
			}
		}
	}
	return text
}

func TestTheDesignPageShowsWhatTheSchedulerDoes(t *testing.T) {
	page, err := os.ReadFile("DESIGN.md")
	if err != nil {
		t.Fatal(err)
	}
	shows := func(text string) {
		t.Helper()
		if !strings.Contains(string(page), text) {
			t.Errorf("DESIGN.md lacks:\n%s", text)
		}
	}
	block := func(text string) string { return "```text\n" + text + "```" }

	e, queue := newExample()
	shows(queue)
	shows(block(e.groups()))
	shows(block(e.pass(10 * minuteMS)))
	e.finish("box:gpu1")
	e.finish("box:gpu2")
	shows(block(e.pass(50 * minuteMS)))
	e.finish("box:gpu0")
	shows(block(e.pass(90 * minuteMS)))

	for name := range switchesOf(e.Scheduler) {
		shows("| `" + name + "` |")
	}
}

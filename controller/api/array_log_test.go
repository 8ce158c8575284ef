package api

import (
	"slices"
	"strconv"
	"testing"

	"rcd/controller/api/audit"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
)

func TestTheLogNamesAnArrayAndShortensItsEffects(t *testing.T) {
	machine, events, decisions := fsm.New(fsm.Options{}), NewEventLog(), new(audit.Decisions)
	apply := func(body any) inspect.Entry {
		raw, err := command.Encode(command.Request{}, body)
		if err != nil {
			t.Fatal(err)
		}
		entry := inspect.Entry{Index: machine.Index() + 1, Term: 1, Kind: inspect.Command}
		if entry.Data, err = command.EncodeEntry(1, 1, [][]byte{raw}); err != nil {
			t.Fatal(err)
		}
		results, happened, err := machine.Apply(entry.Index, 1, entry.Data)
		if err != nil || results[0].Code != command.OK {
			t.Fatal(err, results)
		}
		events.Applied(machine.View(), happened)
		decisions.Applied(entry.Index, results)
		return entry
	}
	apply(&command.EpochBegin{Node: "c1"})
	apply(&command.AgentRegister{Host: "box", MachineID: "m", BootID: "b", Instance: "i", Devices: []model.DeviceSpec{{Name: "gpu0"}}})
	axis := model.Axis{Name: "seed"}
	for i := range 300 {
		axis.Values = append(axis.Values, strconv.Itoa(i))
	}
	apply(&command.JobEnqueue{Jobs: []model.JobSpec{{Pinned: "box:gpu0", Submitter: "ann", Command: []string{"true"}}}, Each: []model.Axis{axis}})
	kill := apply(&command.JobKill{Job: 1, Array: true})
	line := LogLines(kill, events, decisions, LogFilter{})[0]
	if line.Summary != "job=a-1" || len(line.Effects) != maxEffects+1 || line.Effects[maxEffects] != "and 200 more" {
		t.Errorf("summary %q, %d effects", line.Summary, len(line.Effects))
	}
	line = LogLines(kill, events, decisions, LogFilter{Job: 300})[0]
	if !slices.Equal(line.Effects[maxEffects+1:], []string{"and 199 more"}) {
		t.Errorf("the effects for one member end with %q", line.Effects[maxEffects:])
	}
}

package describe

import (
	"encoding/json"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/wire"
)

// EventLine returns one event as text: its time, name and object, and the new state.
func EventLine(e client.Event) string {
	if e.Reset {
		text := "-  events may be missing here; check the current state: rc ps, rc devices"
		var why wire.EventReset
		if json.Unmarshal(e.Payload, &why) == nil && why.Reason != "" {
			text += " (" + human.Clean(why.Reason) + ")"
		}
		return text
	}
	text := e.At.UTC().Format(time.RFC3339) + "  " + human.Clean(human.FirstOf(e.Name, e.Kind))
	var job wire.JobEvent
	if json.Unmarshal(e.Payload, &job) == nil && job.JobID != "" {
		// The state is empty if the job was also deleted.
		return strings.TrimRight(text+"  "+human.Clean(job.JobID+" "+human.FirstOf(job.Message, human.WithNote(job.State, job.Reason))), " ")
	}
	var devices []wire.DeviceView
	if json.Unmarshal(e.Payload, &devices) == nil {
		ids := make([]string, len(devices))
		for i, d := range devices {
			ids[i] = d.Device.ID
		}
		state := func(i int) string { return stateWithNote(devices[i], human.Whole) }
		for _, row := range ByText(ids, state) {
			text += "  " + human.Clean(row[0]+" "+row[1])
		}
		return text
	}
	return strings.TrimRight(text+"  "+human.Clean(Ranges(e.DeviceID)), " ")
}

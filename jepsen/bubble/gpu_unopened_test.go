package bubble

import (
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

func TestEachControllerShowsAnUnopenedGPUAndOnlyTheOwnerItsEnvironment(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		ann, bob := f.join("client", "ann"), f.join("client", "bob")
		array, err := f.client("c1", ann).SubmitArray(t.Context(),
			client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train", "{n}"}, Submitter: "ann"},
			client.ArrayOptions{Each: []wire.Axis{{Name: "n", Values: []string{"1", "2"}}}})
		must(t, err)
		time.Sleep(5 * time.Second)
		running := f.box.Jobs()[0]
		report := wire.UnopenedJob{JobRef: model.JobRef{Job: running.Job, Lease: running.Lease}, Hidden: true}
		otherLease := report
		otherLease.Lease++
		for _, tt := range []struct {
			reports []wire.UnopenedJob
			warns   bool
		}{{[]wire.UnopenedJob{report}, true}, {nil, false}, {[]wire.UnopenedJob{otherLease}, false}} {
			f.box.SetUnopened(tt.reports...)
			time.Sleep(5 * time.Second)
			for _, n := range []*rig.Node{f.leader(), f.others(f.leader())[0]} {
				for _, token := range []string{ann, bob} {
					c := f.client(n.ID, token)
					job, err := c.Job(t.Context(), "j-1")
					must(t, err)
					shown, err := c.Array(t.Context(), array.ID)
					must(t, err)
					rows, err := c.Rows(t.Context(), wire.RowQuery{ByArray: true})
					must(t, err)
					for _, w := range []*wire.UnopenedGPU{job.UnopenedGPU, shown.UnopenedGPU, rows.Rows[0].UnopenedGPU} {
						if (w != nil) != tt.warns {
							t.Fatalf("%s, %+v: got %+v, want a warning: %t", n.ID, tt.reports, w, tt.warns)
						}
						if w != nil && strings.Contains(w.Message, "has changed") != (token == ann) {
							t.Errorf("%s, as the owner: %t: got %q", n.ID, token == ann, w.Message)
						}
					}
				}
			}
		}
	})
}

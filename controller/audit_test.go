package controller_test

import (
	"fmt"
	"reflect"
	"testing"

	"rcd/client"
	"rcd/model"
	"rcd/wire"
)

// TestEveryControllerHasTheSameAudit: also after a restart, which applies the log again.
func TestEveryControllerHasTheSameAudit(t *testing.T) {
	c := start(t)
	job := model.JobID(c.submit("box:gpu0"))
	if err := c.rc.Clear(t.Context(), "box:gpu1"); err == nil {
		t.Fatal("a ready device was cleared")
	}
	var want *wire.Audit
	polling.NoError(c.t, "both changes", func() (err error) { // a follower learns of them a moment later
		if want, err = c.rc.Audit(t.Context(), "", client.AuditOptions{}); err == nil && len(want.Changes) < 2 {
			err = fmt.Errorf("%+v", want)
		}
		return err
	})
	if list := want.Changes; len(list) != 2 || want.From == "" ||
		list[0].Action != "job.enqueue" || list[0].Target != job || list[0].Decision != "accepted" || list[0].Who != "ann" || !list[0].Claimed ||
		list[1].Action != "device.clear" || list[1].Decision != "device_not_cleared" || list[1].Address != "127.0.0.1" {
		t.Fatalf("%+v", want)
	}
	if err := c.nodes[0].Stop(); err != nil {
		t.Error(err)
	}
	if err := c.nodes[0].Start(); err != nil {
		t.Fatal(err)
	}
	for _, n := range c.nodes {
		polling.NoError(c.t, "the same audit on "+n.ID, func() error {
			got, err := c.rc.Audit(t.Context(), "http://"+n.HTTP, client.AuditOptions{})
			if err == nil && (got.Node != n.ID || !reflect.DeepEqual(got.Changes, want.Changes)) {
				err = fmt.Errorf("%+v, want %+v", got, want)
			}
			return err
		})
	}
}

package describe

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/model"
	"rcd/wire"
)

func TestDetailsTellWhereServedFilesAreAndForHowLong(t *testing.T) {
	now := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
	both, onlyRest := &model.ResultSizes{Files: 1, RestFiles: 2}, &model.ResultSizes{RestFiles: 2}
	whole := &wire.StoredResults{Files: 1, Complete: true, Until: &now}
	for _, c := range []struct {
		state     string
		work      wire.Work
		want, not string
	}{
		{"succeeded", wire.Work{Stored: whole, Sizes: both}, "30 days", "7 days"},
		{"succeeded", wire.Work{Stored: whole, Sizes: onlyRest}, "30 days", "7 days"},
		{"failed", wire.Work{Stored: whole, Sizes: both, Rest: &wire.StoredResults{Files: 1}}, "30 days", "7 days"},
		{"killed", wire.Work{Stored: whole, Sizes: both, Rest: whole}, "controllers until 2030-01-02", "box"},
		{"queued", wire.Work{Stored: whole, Sizes: both, RestUnsaved: "deleted"}, "previously on host box", "only on"},
		{"queued", wire.Work{Unsaved: "too_large", FetchFrom: "box"}, "fetches", "not stored"},
		{"queued", wire.Work{FetchFrom: "box", AwaySince: &now}, "rc why j-1", "fetches"},
		{"running", wire.Work{Saved: whole}, "rc files j-1 --saved", "days"},
	} {
		c.work.Hosts, c.work.Served = []string{"box"}, true
		got := fmt.Sprint(resultRows(&wire.Job{ID: "j-1", State: c.state, Work: &c.work}, now))
		if !strings.Contains(got, c.want) || strings.Contains(got, c.not) {
			t.Errorf("%s: %s; want %q and not %q", c.state, got, c.want, c.not)
		}
	}
}

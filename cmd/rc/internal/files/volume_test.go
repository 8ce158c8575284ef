package files

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/stored"
	"rcd/model"
	"rcd/wire"
)

func TestMembersShareOnlyAVolumeListingThatAppliesToThem(t *testing.T) {
	for _, c := range []struct {
		name, code string
		failures   int // how many attempts to locate the volume fail at first
		transfers  int64
	}{
		{"an absent host fails all members", codeHostSilent, 0, 1},
		{"another error may concern one member", "refused", 0, 4},
		{"the first member is missing from the shared request", codeHostSilent, 1, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			var transfers atomic.Int64
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					transfers.Add(1)
				}
				w.Header().Set("Content-Type", "application/json")
				w.WriteHeader(http.StatusConflict)
				_, _ = fmt.Fprintf(w, `{"error":%q,"message":"no transfer"}`, c.code)
			}))
			defer server.Close()
			api, err := client.New(client.Options{Controllers: []string{server.URL}, Token: "secret", Submitter: "ada"})
			if err != nil {
				t.Fatal(err)
			}
			defer api.Close()
			q := Query{Path: "out", LocateVolume: func(context.Context, *wire.Job, model.Volume) (stored.VolumeLocation, error) {
				if c.failures--; c.failures >= 0 {
					return stored.VolumeLocation{}, errors.New("try again")
				}
				return stored.VolumeLocation{Host: "box"}, nil
			}}
			r := newReader(api, q)
			var views []*wire.JobView
			for _, id := range []string{"j-1", "j-2", "j-3"} {
				view := &wire.JobView{Job: wire.Job{ID: id, Kind: "job", State: "succeeded", Results: []string{"out"}, Work: &wire.Work{Hosts: []string{"box"}}}}
				view.Job.Volumes, view.Job.VolumeSubdir = model.Volumes{{Path: "out", Dir: "out", Mode: model.VolumeOutputs}}, id
				views, r.jobs[id] = append(views, view), &prefetched{view: view}
			}
			r.prefetchVolumes(t.Context(), views, q)
			for _, view := range views {
				if _, err := ofJob(t.Context(), r, view, q); !failure.HasCode(err, c.code) {
					t.Errorf("%s: got %v, want the refusal", view.Job.ID, err)
				}
			}
			if got := transfers.Load(); got != c.transfers {
				t.Errorf("requested %d transfers, want %d", got, c.transfers)
			}
		})
	}
}

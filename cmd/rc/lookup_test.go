package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/wire"
)

// newClient returns a client of a fake controller.
func newClient(t *testing.T) *client.Client {
	t.Helper()
	fake := newController("127.0.0.1")
	t.Cleanup(func() { fake.CloseClientConnections(); fake.Close() })
	c, err := client.New(client.Options{Controllers: []string{fake.URL}, Token: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestARetiredDeviceNeverStandsForAnother(t *testing.T) {
	ids := strings.Fields("box:gpu10 far20:gpu0 node10:gpu0 node11:gpu0 node12:gpu0 node13:gpu0 node14:gpu0 node1:gpu0")
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		limit, _ := strconv.Atoi(r.FormValue("limit"))
		var devices []wire.DeviceView
		for _, id := range ids {
			if strings.HasPrefix(id, r.FormValue("prefix")) && (limit == 0 || len(devices) < limit) {
				devices = append(devices, wire.DeviceView{Device: wire.Device{ID: id}})
			}
		}
		reply(w, 200, devices)
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	a := &app{ctx: t.Context(), stderr: io.Discard}
	for given, want := range map[string]string{"box:gpu1": "", "far2": "", "box:gpu": "box:gpu10", "far20": "far20:gpu0", "node1": "node1:gpu0"} {
		id, err := a.cluster(c).ResolveDevice(a.ctx, given)
		if id != want || want == "" && failure.CodeOf(err) != failure.ExitNotFound {
			t.Errorf("%s: %q, error %v; want %q", given, id, err, want)
		}
	}
}

// rc jobs shows no copies of files, however many there are.
func TestCopiesDoNotHideJobs(t *testing.T) {
	fake := newController("127.0.0.1")
	defer func() { fake.CloseClientConnections(); fake.Close() }()
	c, err := client.New(client.Options{Controllers: []string{fake.URL}, Token: "secret"})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i := range 100 {
		job := wire.Job{ID: "j-" + strconv.Itoa(i+1), Kind: "copy", State: "succeeded"}
		if i%50 == 0 {
			job.Kind = "job"
		}
		fake.jobs = append(fake.jobs, &fakeJob{Job: job})
	}
	if got := (&app{ctx: t.Context()}).jobCandidates(c, "logs"); len(got) != 2 {
		t.Errorf("completion offers %v, want j-51 and j-1", got)
	}
	for limit, want := range map[int]string{1: "j-51", 20: "j-51 j-1"} {
		var out strings.Builder
		list := jobsCmd{Limit: limit}
		if err := list.Run(&app{ctx: t.Context(), stdout: &out, stderr: io.Discard, now: clock, env: func(string) string { return "" }}, c); err != nil {
			t.Fatal(err)
		}
		var got []string
		for line := range strings.Lines(out.String()) {
			if id, _, _ := strings.Cut(line, " "); strings.HasPrefix(id, "j-") {
				got = append(got, id)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("limit %d: %q\n%s", limit, got, &out)
		}
	}
}

func TestDeviceIsFoundByAPrefixOfItsID(t *testing.T) {
	c := newClient(t)
	a := &app{ctx: t.Context(), stderr: io.Discard}
	for given, want := range map[string]struct {
		id   string
		code int
	}{
		"box:gpu0": {"box:gpu0", failure.ExitOK},
		"far":      {"far:gpu0", failure.ExitOK},
		"box":      {"", failure.ExitUsage}, // several
		"fa":       {"", failure.ExitUsage}, // too short
		"near":     {"", failure.ExitNotFound},
	} {
		if id, err := a.cluster(c).ResolveDevice(a.ctx, given); id != want.id || failure.CodeOf(err) != want.code {
			t.Errorf("%s: %q, error %v", given, id, err)
		}
	}
}

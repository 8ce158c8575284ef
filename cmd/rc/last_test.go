package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"rcd/client"
	"rcd/wire"
)

func TestLastIsTheNewestWorkUnlessItNamesSomethingElse(t *testing.T) {
	older := []wire.Job{
		{ID: "j-3", Kind: "hold", HeldAfter: "j-2"},
		{ID: "j-2", Kind: "job"},
		{ID: "j-1", Kind: "hold"},
	}
	for _, test := range []struct {
		line, want      string
		newest          wire.Job
		device, service bool // with the name last
	}{
		{line: "again last", want: "j-9", newest: wire.Job{Kind: "job"}},
		{line: "wait j-1 last", want: "j-1 a-7", newest: wire.Job{Kind: "job", Array: "a-7"}},
		{line: "files last:out", want: "j-8:out", newest: wire.Job{Kind: "job", Hosts: 2, Rank: 1}},
		{line: "logs last", want: "j-9", newest: wire.Job{Kind: "job", Hold: "j-1"}},
		{line: "logs last", want: "j-2", newest: wire.Job{Kind: "job", Hold: "j-1", Stdio: "pipe"}},
		{line: "logs last", want: "j-2", newest: wire.Job{Kind: "job", Hold: "j-2"}},
		{line: "logs last", want: "j-2", newest: wire.Job{Kind: "job", Hold: "j-3"}},
		{line: "logs last", want: "j-2", newest: wire.Job{Kind: "job", Service: "qwen"}},
		{line: "logs last", want: "j-2", newest: wire.Job{Kind: "copy"}},
		{line: "logs last", want: "last", service: true},
		{line: "why last", want: "last", service: true},
		{line: "describe last", want: "last", device: true},
		{line: "logs last", want: "j-2", device: true},
		{line: "wait last", want: "j-2", device: true, service: true},
		{line: "files j-1 last", want: "j-1"},
		{line: "kill last", want: "last"},
	} {
		test.newest.ID = "j-9"
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			at := slices.IndexFunc(older, func(j wire.Job) bool { return r.URL.Path == "/v1/jobs/"+j.ID })
			switch path := r.URL.Path; {
			case at >= 0:
				reply(w, 200, wire.JobView{Job: older[at]})
			case path == "/v1/jobs":
				reply(w, 200, wire.JobList{Jobs: append([]wire.Job{test.newest}, older...)})
			case path == "/v1/devices" && test.device:
				reply(w, 200, []wire.DeviceView{{Device: wire.Device{ID: "lastbox:gpu0"}}})
			case path == "/v1/devices":
				reply(w, 200, []wire.DeviceView{})
			case path == "/v1/services/last" && test.service:
				reply(w, 200, wire.Service{Name: "last"})
			default:
				refuse(w, 404, wire.CodeNotFound, "not found")
			}
		}))
		t.Cleanup(server.Close)
		c, err := client.New(client.Options{Controllers: []string{server.URL}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		args := strings.Fields(test.line)
		parser, err := newParser(new(cli), args[0], io.Discard, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		parsed, err := parser.Parse(args)
		if err != nil {
			t.Fatal(err)
		}
		a := &app{ctx: t.Context(), line: parsed, verb: verbIn(parsed), stderr: io.Discard}
		a.conf.Submitter = "ann"
		err = (&numbers{app: a, client: c}).expandLast()
		var got []string
		for _, word := range wordsIn(parsed.Selected().Positional[0]) {
			got = append(got, *word)
		}
		if err != nil || strings.Join(got, " ") != test.want {
			t.Errorf("%+v: %q, %v", test, got, err)
		}
	}
}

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
		host            bool
		fails           string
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
		{line: "files j-1 last", want: "j-1 last"},
		{line: "kill last", want: "last", fails: "rc kill j-2"},
		{line: "extend last 2h", want: "last 2h", newest: wire.Job{Kind: "hold"}, fails: "rc extend j-9 2h"},
		{line: "change last", want: "last", newest: wire.Job{Kind: "job", Array: "a-7"}, fails: "rc change a-7"},
		{line: "requeue j-1 last", want: "j-1 last", fails: "rc requeue j-1 j-2"},
		{line: "release last", want: "last", newest: wire.Job{Kind: "hold"}, fails: "rc release j-9"},
		{line: "attach last", want: "j-2", newest: wire.Job{Kind: "hold"}},
		{line: "attach last", want: "last", newest: wire.Job{Kind: "job", Array: "a-7"}, fails: "rc jobs a-7"},
		{line: "exec last echo last", want: "j-9 echo last", newest: wire.Job{Kind: "hold"}},
		{line: "ssh last", want: "j-2", newest: wire.Job{Kind: "hold", State: "killed"}},
		{line: "ssh last", want: "j-2", newest: wire.Job{Kind: "job", Hold: "j-1"}},
		{line: "ssh last", want: "last", host: true},
		{line: "ssh last --ttl 1h", want: "last"},
		{line: "exec last:gpu0", want: "last:gpu0"},
		{line: "forward last 80", want: "j-2"},
		{line: "forward last", want: "last", service: true},
		{line: "cp last:a last:b,c lastly:d last", want: "j-2:a j-2:b,c lastly:d last", device: true},
		{line: "cp last last:", want: "last j-2:"},
		{line: "cp last:a .", want: "last:a .", host: true},
		{line: "run --after j-1,last --after-any last --from last:out --name last last", want: "j-1,j-2 j-2 j-2:out last last"},
		{line: "run --in last", want: "j-9", newest: wire.Job{Kind: "hold"}},
		{line: "raft log --job last", want: "j-2"},
		{line: "events --after last", want: "last"},
		{line: "drain last", want: "last"},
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
			case path == "/v1/devices" && test.host:
				reply(w, 200, []wire.DeviceView{{Device: wire.Device{ID: "last:gpu0"}}})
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
		a := &app{ctx: t.Context(), line: parsed, verb: verbIn(parsed), args: args, stderr: io.Discard}
		a.conf.Submitter = "ann"
		err = (&numbers{app: a, client: c}).expandLast()
		var got []string
		for _, step := range parsed.Path {
			for _, v := range valuesIn(step) {
				for _, word := range wordsIn(v) {
					got = append(got, *word)
				}
			}
		}
		if (err != nil) != (test.fails != "") || (err != nil && !strings.Contains(err.Error(), test.fails)) || strings.Join(got, " ") != test.want {
			t.Errorf("rc %s: %q, %v; want %q, %q", test.line, got, err, test.want, test.fails)
		}
	}
}

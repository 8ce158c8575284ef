package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/wire"
)

func TestNumbersBecomeIDsUnlessTheyMeanSomethingElse(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/v1/arrays/a-12":
			reply(w, 200, wire.Array{ID: "a-12"})
		case "/v1/devices":
			reply(w, 200, []wire.DeviceView{{Device: wire.Device{ID: "101:gpu0"}}})
		default:
			refuse(w, 404, wire.CodeNotFound, "not found")
		}
	}))
	defer server.Close()
	c, err := client.New(client.Options{Controllers: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	t.Chdir(t.TempDir())
	if err := os.WriteFile("9:30", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	const refused = "refused"
	for line, want := range map[string]string{
		"attach 7": "j-7", "files 7 8": "j-7 8", "again 7": "j-7", "change 7": "j-7", "requeue 7": "j-7", "release 7": "j-7",
		"kill 7 j-8": "j-7 j-8", "exec 7 sleep 8": "j-7 sleep 8", "ssh 7": "j-7", "forward 7 80": "j-7", "raft log --job 7": "j-7",
		"run --in 7 --from 8,9 --name 5": "j-7 j-8,j-9 5", "events --after 7": "7", "forward 8888": "8888",
		"extend 7 2h": "j-7 2h", "extend 7 30": "j-7 30", "extend 7 8 --to 2h": "j-7 j-8 2h",
		"why 10": "j-10", "why 101": "101", "why 102": "j-102",
		"jobs 12": "a-12", "logs 12": "j-12", "kill 12": refused, "run --after 12": refused,
		"cp 7:a 8:b": "j-7:a 8:b", "cp 9:30 7:": "9:30 j-7:", "cp 101:a .": "101:a .",
	} {
		args := strings.Fields(line)
		parser, err := newParser(new(cli), args[0], io.Discard, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		parsed, err := parser.Parse(args)
		if err != nil {
			t.Fatal(line, err)
		}
		n := &numbers{app: &app{ctx: t.Context(), line: parsed, verb: verbIn(parsed)}, client: c}
		var got []string
		for _, step := range parsed.Path {
			for _, v := range valuesIn(step) {
				if err := n.expand(v); err != nil && failure.CodeOf(err) == failure.ExitUsage {
					got = append(got, refused)
					continue
				}
				for _, word := range wordsIn(v) {
					got = append(got, *word)
				}
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("rc %s: %q, want %s", line, got, want)
		}
	}
}

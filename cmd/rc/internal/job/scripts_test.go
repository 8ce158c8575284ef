package job

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/client"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/wire"
)

func TestASubmitWarnsOfAScriptThatTheHostWouldMisread(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("my code", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ command, text, want string }{
		{"./train", "#!/bin/sh\r\ntrue\r\n", "dos2unix 'my code/train'"},
		{"bash train", "set -e\r\nfalse\r\n", "CRLF"},
		{"bash {step}", "set -e\r\n", "CRLF"},
		{"sh -c ./train;./train", "#!/usr/bin/env bash\nset -e\r\n", "CRLF"},
		{"./train", "#!/usr/bin/env python3\r\n", "CRLF"},
		{"./train", "\ufeff#!/bin/sh\n", "byte order mark"},
		{"sh train", "\xff\xfel\x00s\x00", "UTF-16"},
		{"sh train", "set -e\rfalse\r", "(CR)"},
		{"./train", "#!/bin/sh\ntrue\n", ""},
		{"./train", "#!/usr/bin/python3\npass\r\n", ""},
		{"python3 train", "pass\r\n", ""},
		{"./train", "\x7fELF\x00\r\n", ""},
		{"sh train", "#!/bin/sh\nexit\n\x00\r\n", ""}, // an installer with its archive
	} {
		if err := os.WriteFile(filepath.Join("my code", "train"), []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		var got []string
		r := Cluster{Events: func(e Event) { got = append(got, e.String()) }}.Track(t.Context(), "ann")
		r.Files = "my code"
		r.Members = &client.ArrayOptions{Each: []wire.Axis{{Name: "step", Values: []string{"absent", "train"}}}}
		r.warnOfScripts(client.SubmitOptions{Command: strings.Fields(c.command)})
		if len(got) != min(len(c.want), 1) || !strings.Contains(strings.Join(got, ""), c.want) {
			t.Errorf("%s with %q: got %q, want %q", c.command, c.text, got, c.want)
		}
	}
}

func TestASubmitWarnsOfContainersThatCannotSeeTheMirror(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, warns := range map[string]bool{
		"docker run -v $PWD:/w app":                                    true,
		"sudo docker run --rm \\\n --volume=\"$(pwd)\"/src:/w app":     true,
		"docker container run --mount type=bind,src=.,dst=/w app":      true,
		"docker run -v " + localpath.Real(".") + ":/w app":             true,
		"docker compose -f x.yml up":                                   true,
		"podman run app":                                               true,
		`run(["docker", "run", "-v", "./src:/w"])`:                     true,
		"docker run -v /data:/data -v $HOME/.cache:/c -v named:/n app": false,
		"docker build .":                                               false,
		"true # podman run app":                                        false,
	} {
		if err := os.WriteFile("train.py", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, command := range [][]string{{"sh", "-c", text}, {"./train.py"}, {"python", "train.py"}} {
			for _, mirror := range []bool{true, false} {
				got := ""
				r := Cluster{Events: func(e Event) { got += e.String() }}.Track(t.Context(), "ann")
				r.Files, r.Mirror = ".", mirror
				r.warnOfScripts(client.SubmitOptions{Command: command})
				if want := warns && mirror; strings.Contains(got, "--no-mirror") != want {
					t.Errorf("%q with %q: got %q, want a warning: %v", command, text, got, want)
				}
			}
		}
	}
}

package job

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/client"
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

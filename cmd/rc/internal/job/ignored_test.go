package job

import (
	"errors"
	"os"
	"path"
	"strings"
	"testing"

	"rcd/client"
	"rcd/internal/files/worktree"
	"rcd/wire"
)

func TestASubmissionWarnsAboutIgnoredPathsInItsCommand(t *testing.T) {
	t.Chdir(t.TempDir())
	for name, text := range map[string]string{
		".gitignore": "data\nbuild\n.venv\n", ".rcignore": "big/\n", "a-1/.rc-fetched": "", "a-1/j-2/out/model": "",
		"data/a": "", "data/b": "", "build/a": "", "big/a": "", ".venv/pyvenv.cfg": "", ".venv/python": "", "src/a.py": "",
	} {
		if err := errors.Join(os.MkdirAll(path.Dir(name), 0o777), os.WriteFile(name, []byte(text), 0o666)); err != nil {
			t.Fatal(err)
		}
	}
	tree, err := worktree.List(t.Context(), ".")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		line, want string
		options    client.SubmitOptions
		plain      bool
	}{
		{line: "serve a-1/j-2/out", want: "!/a-1/j-2/out/"},
		{line: "serve --model=./a-1/j-2/out/", want: "!/a-1/j-2/out/", plain: true},
		{line: "serve a-1/{job}/out", want: "!/a-1/j-2/out/"},
		{line: "serve", want: "!/data/", options: client.SubmitOptions{Env: map[string]string{"DATA": tree.Dir + "/data"}}},
		{line: "cd src && cat ../data/a ../data/b", want: "!/data/"},
		{line: "cat data/a", plain: true},
		{line: "cat data/a", options: client.SubmitOptions{From: []string{"j-1:data"}}},
		{line: "make build; .venv/python src/a.py big/a data/missing"},
	} {
		var got []string
		r := &Tracker{Mirror: !c.plain, Members: &client.ArrayOptions{Each: []wire.Axis{{Name: "job", Values: []string{"j-2"}}}}}
		r.Events = func(e Event) { got = append(got, e.(Warning).Steps[0].Args[1]) }
		c.options.Command = []string{"sh", "-c", c.line}
		r.warnOfIgnoredPaths(tree, c.options)
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: advised %q, want %q", c.line, got, c.want)
		}
	}
}

func TestASubmissionNamesTheEnvironmentThatItLeavesOut(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := errors.Join(os.Mkdir(".venv", 0o777), os.WriteFile(".venv/pyvenv.cfg", nil, 0o666), os.WriteFile(".venv/python", nil, 0o666)); err != nil {
		t.Fatal(err)
	}
	tree, err := worktree.List(t.Context(), ".")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		program, setup string
		warns          bool
	}{{"python", "", false}, {".venv/python", "uv sync", false}, {".venv/python", "", true}} {
		var got []Event
		r := &Tracker{Mirror: true}
		r.Events = func(e Event) { got = append(got, e) }
		o := client.SubmitOptions{Command: []string{c.program}}
		o.Setup = c.setup
		r.warnOfIgnoredPaths(tree, o)
		if len(got) != 1 {
			t.Fatalf("%+v: got %v, want one event", c, got)
		}
		if _, warns := got[0].(Warning); warns != c.warns {
			t.Errorf("%+v: got %#v", c, got[0])
		}
	}
}

package cp

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"

	"rcd/client"
	"rcd/filecopy"
)

func known(id string) bool { return id == "box:gpu0" || id == "fe80::1:gpu0" }

func TestParseRemote(t *testing.T) {
	for arg, want := range map[string]Remote{
		"box:gpu0:/data/x":          {Device: "box:gpu0", Path: "/data/x"},
		"box:cpu/1:a/b":             {Device: "box:cpu/1", Path: "a/b"},
		"j-12:cpu/1:a":              {Job: "j-12", Path: "cpu/1:a"},
		"box:gpu0:":                 {Device: "box:gpu0"},
		"box:gpu0:a/b:c":            {Device: "box:gpu0", Path: "a/b:c"},
		"box:gpu0:/a:b/c:d":         {Device: "box:gpu0", Path: "/a:b/c:d"},
		"fe80::1:gpu0:x":            {Device: "fe80::1:gpu0", Path: "x"},
		"j-12:out/x":                {Job: "j-12", Path: "out/x"},
		"j-12:":                     {Job: "j-12"},
		"j-12:/tmp/x":               {Job: "j-12", Path: "/tmp/x"},
		"j-1:run_12:30:05.log":      {Job: "j-1", Path: "run_12:30:05.log"},
		"box:gpu0:run_12:30:05.log": {Device: "box:gpu0", Path: "run_12:30:05.log"},
		"box:gpu0:12:30/x":          {Device: "box:gpu0", Path: "12:30/x"},
		"fe80::1:gpu0:a:b":          {Device: "fe80::1:gpu0", Path: "a:b"},
		"j-12":                      {},
		"box:gpu0":                  {},
		"./box:gpu0:x":              {},
		"./j-12:x":                  {},
		"/tmp/box:gpu0:x":           {},
		"model.bin":                 {},
		":gpu0:x":                   {},
		"":                          {},
		"dir/box:gpu0:/data/x":      {},
	} {
		if got, ok := ParseRemote(arg, known); got != want || ok != (want != Remote{}) {
			t.Errorf("%q: %+v, %v", arg, got, ok)
		}
	}
}

func TestAnOldHostGetsOneLiteralSourceAtATime(t *testing.T) {
	for _, c := range []struct {
		paths       []string
		follow      bool
		want        []string
		wantMessage string
	}{
		{paths: []string{"j-1:a", "j-1:b", "out"}, want: []string{"a out/", "b out/"}},
		{paths: []string{"j-1:a[1]", "out"}, want: []string{"a[1] out"}},
		{paths: []string{"j-1:*.pt", "out"}, wantMessage: "too old for patterns"},
		{paths: []string{"j-1:a", "out"}, follow: true, wantMessage: "too old for -L"},
	} {
		var got []string
		old := func(_ context.Context, o client.CopyOptions) (string, filecopy.Result, error) {
			switch {
			case o.Patterns || o.FollowLinks || len(o.More) > 0:
				return "j-2", filecopy.Result{}, &client.CopyError{Err: filecopy.ErrOldHost}
			case o.From == "*.pt":
				return "j-2", filecopy.Result{}, filecopy.ErrNotFound
			}
			got = append(got, o.From+" "+o.To)
			return "j-2", filecopy.Result{Files: 1}, nil
		}
		copies, err := PlanCopies(c.paths, client.CopyOptions{Options: filecopy.Options{FollowLinks: c.follow}}, known)
		if err != nil {
			t.Fatal(err)
		}
		_, r, err := RunCopies(t.Context(), old, copies)
		wrongError := (err == nil) != (c.wantMessage == "") || (err != nil && !strings.Contains(err.Error(), c.wantMessage))
		if !slices.Equal(got, c.want) || r.Files != len(c.want) || wrongError {
			t.Errorf("%q: copied %q: %+v, %v", c.paths, got, r, err)
		}
		if c.follow && !errors.Is(err, filecopy.ErrOldHost) {
			t.Errorf("%q: %v", c.paths, err)
		}
	}
}

func TestALinkNamedAfterTheJobIsNoDestination(t *testing.T) {
	t.Chdir(t.TempDir())
	for link, refused := range map[string]bool{"j-12": true, "disk": false} {
		if err := os.Symlink(t.TempDir(), link); err != nil {
			t.Fatal(err)
		}
		if _, err := PlanCopies([]string{"j-12:.", link + "/"}, client.CopyOptions{}, known); (err != nil) != refused {
			t.Errorf("%s: got %v, want refused = %v", link, err, refused)
		}
	}
}

func TestADeviceOfAHostWithTheNameOfAnArrayStaysADevice(t *testing.T) {
	isDevice := func(id string) bool { return id == "a-1:gpu0" }
	for arg, want := range map[string]Remote{
		"a-1:gpu0:data": {Device: "a-1:gpu0", Path: "data"},
		"a-1:12:30.log": {Job: "a-1", Path: "12:30.log"},
	} {
		if got, _ := ParseRemote(arg, isDevice); got != want {
			t.Errorf("%s: %+v", arg, got)
		}
	}
}

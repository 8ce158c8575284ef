//go:build unix

package filecopy

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// confinedHost makes the working directory job/sub, in a directory that also has secrets, and returns that.
func confinedHost(t *testing.T) string {
	host := t.TempDir()
	for _, name := range []string{"job/model.pt", "job/sub/log", "job-2/secret", "team/secret", "team/deep/secret"} {
		write(t, filepath.Join(host, name), filepath.Base(name), 0o644)
	}
	for link, to := range map[string]string{"job/best": "model.pt", "job/file": "../team/secret", "job/dir": host + "/team/deep"} {
		if err := os.Symlink(to, filepath.Join(host, link)); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(filepath.Join(host, "job/sub"))
	t.Setenv("HOME", filepath.Join(host, "team"))
	return host
}

func copyConfined(t *testing.T, dir, way, from, to string, o Options) error {
	here, there := net.Pipe()
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = ServeConfined(t.Context(), there, "vision", []string{dir}) // its client gets the same error
	}()
	_, err := both[way](t.Context(), here, from, to, o)
	<-served
	return err
}

// contents returns the sorted contents of the regular files below dir.
func contents(t *testing.T, dir string) string {
	var all []string
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		all = append(all, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func TestAConfinedCopyHasOnlyTheFilesOfItsJob(t *testing.T) {
	host := confinedHost(t)
	const refused = "group vision"
	for _, c := range []struct {
		from      string
		o         Options
		want, err string
	}{
		{from: "log", want: "log"},
		{from: "", want: "log"},
		{from: "../best", want: "model.pt"},
		{from: host + "/job", want: "log model.pt"},
		{from: host + "/job/*.pt", want: "model.pt"},
		{from: "..", o: Options{FollowLinks: true}, want: "log model.pt model.pt"},
		{from: "log", o: Options{More: []string{"../file"}}, want: "log"},
		{from: "missing", err: "no such file"},
		{from: "../..", err: refused},
		{from: "../../job-2", err: refused},
		{from: host + "/team/secret", err: refused},
		{from: host + "/team/missing", err: refused},
		{from: "~/secret", err: refused},
		{from: "../file", err: refused},
		{from: "../dir/", err: refused},
		{from: "../dir/../secret", err: refused},
		{from: "../dir/*", err: "no file matches"},
		{from: host + "/*/secret", err: "no file matches"},
	} {
		to := t.TempDir()
		c.o.Patterns = true
		err := copyConfined(t, host+"/job", "pull", c.from, to, c.o)
		if got := contents(t, to); got != c.want || (err != nil) != (c.err != "") || (err != nil && !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%q: copied %q with %v, want %q with %q", c.from, got, err, c.want, c.err)
		}
	}
	if err := copyConfined(t, "/", "pull", "log", t.TempDir(), Options{}); err == nil {
		t.Error("a job that has started in / can copy from the whole host")
	}
}

func TestAConfinedCopyAcceptsNoUpload(t *testing.T) {
	host := confinedHost(t)
	before := describe(t, host)
	err := copyConfined(t, host+"/job", "push", host+"/team/secret", "new", Options{})
	if err == nil || !strings.Contains(err.Error(), "group vision") || describe(t, host) != before {
		t.Errorf("error %v, and the host has %s", err, describe(t, host))
	}
}

func TestAConfinedCopyFollowsNoLinkThatOnlyTheKernelCanResolve(t *testing.T) {
	host := confinedHost(t)
	deleted, err := os.Open(host + "/team/secret")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = deleted.Close() }()
	if err := errors.Join(os.Remove(deleted.Name()), os.Symlink(fmt.Sprint("/proc/self/fd/", deleted.Fd()), "open")); err != nil {
		t.Fatal(err)
	}
	to := t.TempDir()
	if err := copyConfined(t, host+"/job", "pull", "open", to, Options{}); err == nil || contents(t, to) != "" {
		t.Errorf("copied %q with %v", contents(t, to), err)
	}
}

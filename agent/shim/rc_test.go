package shim

import (
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/exe"
)

func TestAProgramNamedRCIsTheOneBesideRCDUnlessPATHHasOne(t *testing.T) {
	t.Parallel()
	dirWith := func(name string) string {
		dir := t.TempDir()
		if err := exe.Write(filepath.Join(dir, name), ""); err != nil {
			t.Fatal(err)
		}
		return dir
	}
	host, own, none := dirWith("rc"), dirWith("rc"), dirWith("other")
	for _, c := range []struct{ program, path, beside, want string }{
		{"rc", none, host, host + "/rc"},
		{"rc", own, host, own + "/rc"},
		{"rc", none, none, "install the package rc-client"},
		{"other", own, none, "other: command not found"},
	} {
		f := finder{waitFor: func(string) {}}
		f.Command, f.Env = []string{c.program}, map[string]string{"PATH": c.path}
		f.RC = RCFor(f.Command, filepath.Join(c.beside, "rcd"))
		got, err := f.lookUp()
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

//go:build unix

package ssh

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// newHome returns a configuration with a text, in which HOME is its home, and the file of rc.
func newHome(t *testing.T, text string) (c ownConfig, file string) {
	t.Helper()
	c = ownConfig{t.TempDir()}
	file = filepath.Join(c.home, "rc", "config")
	err := errors.Join(os.Mkdir(filepath.Dir(c.path()), 0o700), os.Mkdir(filepath.Dir(file), 0o700), os.WriteFile(file, nil, 0o600),
		os.WriteFile(c.path(), []byte(strings.ReplaceAll(text, "HOME", c.home)), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	return c, file
}

func TestTheLineIsAddedOnceAndTheRestStays(t *testing.T) {
	const line = `Include "HOME/rc/config"`
	for before, after := range map[string]string{ // "": unchanged
		"User ann":                             line + "\n\nUser ann",
		"User ann\r\n":                         line + "\r\n\r\nUser ann\r\n",
		"\uFEFFUser ann\n":                     "\uFEFF" + line + "\n\nUser ann\n",
		"# " + line + "\n":                     line + "\n\n# " + line + "\n",
		"Host other\n" + line + "\n":           line + "\n\nHost other\n" + line + "\n",
		line + "\r\nUser ann\r\n":              "",
		"  include = ~/rc/config # rc\n":       "",
		"Host a\nMatch all\nInclude ../rc/*\n": "",
	} {
		c, file := newHome(t, before)
		want := after
		if after == "" {
			want = before
		}
		for _, first := range []bool{true, false} {
			added, err := c.include(file)
			text, _ := os.ReadFile(c.path())
			if got := strings.ReplaceAll(string(text), c.home, "HOME"); err != nil || got != want || added != (first && after != "") {
				t.Errorf("%q became %q, %v, %v", before, got, added, err)
			}
		}
	}
}

func TestAConfigurationThatIsNotWritableStays(t *testing.T) {
	link := func(c ownConfig) error {
		return errors.Join(os.Rename(c.path(), c.path()+".real"), os.Symlink("config.real", c.path()))
	}
	for name, test := range map[string]struct {
		prepare  func(ownConfig) error
		writable bool
	}{
		"link":           {link, true},
		"read-only":      {func(c ownConfig) error { return os.Chmod(c.path(), 0o444) }, false},
		"read-only link": {func(c ownConfig) error { return errors.Join(link(c), os.Chmod(c.path(), 0o444)) }, false},
		"broken link":    {func(c ownConfig) error { return errors.Join(link(c), os.Remove(c.path()+".real")) }, false},
		"UTF-16":         {func(c ownConfig) error { return os.WriteFile(c.path(), []byte("\xff\xfe#\x00"), 0o600) }, false},
	} {
		c, file := newHome(t, "User ann\n")
		if err := test.prepare(c); err != nil {
			t.Fatal(err)
		}
		target, _ := os.Readlink(c.path())
		before, _ := os.ReadFile(c.path())
		_, err := c.include(file)
		after, _ := os.ReadFile(c.path())
		if now, _ := os.Readlink(c.path()); now != target || (string(after) != string(before)) != test.writable {
			t.Errorf("%s: it is %q, and links to %q", name, after, now)
		}
		if manual, ok := errors.AsType[*NotIncludedError](err); ok == test.writable || (ok && manual.Line != `Include "`+file+`"`) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestOnlyAnAddressMakesAHostThatOfTheUser(t *testing.T) {
	for text, want := range map[string]bool{
		"Host a rc-box.gpu0\r\n\tHostName 192.0.2.1\r\n":     true,
		"host=rc-*.gpu?\nhostname=\"%h.example.org\"":        true,
		"Host rc-box.gpu0\n  HostName rc-box.gpu0":           false, // as VS Code writes it
		"Host rc-box.gpu0\n  ForwardAgent yes":               false,
		"Host rc-* !rc-box.*\n  HostName 192.0.2.1":          false,
		"Host *\n  HostName %h.example.org":                  false,
		"Host rc-box.gpu0\nMatch user a\nHostName 192.0.2.1": false,
		"Include config": false,
	} {
		if c, _ := newHome(t, text); c.hasAddressOf("rc-box.gpu0") != want {
			t.Errorf("%q: want %v", text, want)
		}
	}
}

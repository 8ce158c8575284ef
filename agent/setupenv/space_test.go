package setupenv

import (
	"strings"
	"testing"
)

func TestABuildThatDoesNotFitNamesTheDiskOrTheQuota(t *testing.T) {
	h := newHost(t)
	for setup, want := range map[string]string{
		"cp /bin/sh /dev/full":             "rc: no space left on device while building the environment in " + h.dir + " (",
		"echo '[Errno 122]' >&2; exit 1":   "rc: disk quota exceeded while building the environment in " + h.dir + "\n",
		"echo 'other failure' >&2; exit 1": "",
	} {
		out, err := h.command(Plan{Text: setup}, nil, ":").CombinedOutput()
		explained := strings.Contains(string(out), "while building")
		if err == nil || !strings.Contains(string(out), want) || explained != (want != "") {
			t.Errorf("%s: %v, want %q in:\n%s", setup, err, want, out)
		}
	}
}

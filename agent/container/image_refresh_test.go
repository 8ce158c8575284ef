package container

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"rcd/model"
)

func TestACachedImageIsReplacedOnlyByANewerOneFromItsRegistry(t *testing.T) {
	// The arguments: the cached ID, its digests, and the errors of a pull by digest and by tag.
	const script = `case $1 in
ps) echo NAMES;;
image) case $3 in localhost/lab*) exit 1;; esac
	id=%s; [ ! -e "$0.new" ] || id=new; echo '[{"Id":"'$id'","RepoDigests":[%s]}]';;
pull) : > "$0.asked"
	case $2 in *@*) problem='%s';; *) problem='%s'; [ -n "$problem" ] || : > "$0.new";; esac
	[ -z "$problem" ] || { echo "$problem" >&2; exit 1; };;
esac`
	const unknown, offline = "manifest unknown", "dial tcp: no such host"
	for title, test := range map[string]struct {
		name, id          string // by default, lab/train:1 and old
		policy            model.Pull
		podman, noDigest  bool
		digestErr, tagErr string
		asks, replaced    bool
		says              string
		err               error
	}{
		"pushed again":            {asks: true, replaced: true, says: "newer version"},
		"with Podman":             {podman: true, asks: true, replaced: true, says: "newer version"},
		"private registry":        {name: "store:5000/train", asks: true, replaced: true, says: "newer version"},
		"old version was deleted": {digestErr: unknown, asks: true, replaced: true, says: "newer version"},
		"built with containerd":   {id: "sha256:aa", digestErr: unknown, asks: true, says: "built on the host"},
		"built with Podman":       {podman: true, digestErr: unknown, asks: true, says: "built on the host"},
		"tagged on the host":      {tagErr: unknown, asks: true, says: "lacks that tag"},
		"offline":                 {digestErr: offline, asks: true, says: "unreachable"},
		"logged out":              {digestErr: "unauthorized", asks: true, says: "denies access"},
		"newer one does not fit":  {tagErr: "no space left on device", asks: true, err: ErrNoSpace},
		"built with Docker":       {noDigest: true},
		"official image":          {name: "docker.io/library/python:3.12"},
		"pinned":                  {name: "lab/train@sha256:aa"},
		"pull missing":            {policy: model.PullMissing},
		"pull never":              {policy: model.PullNever},
	} {
		name, id := cmp.Or(test.name, "lab/train:1"), cmp.Or(test.id, "old")
		digests := `"lab/train@sha256:aa","store:5000/train@sha256:aa","python@sha256:aa"`
		if test.noDigest {
			digests = ""
		}
		c := fake(t, fmt.Sprintf(script, id, digests, test.digestErr, test.tagErr), time.Minute)
		c.Engine.Podman = test.podman
		var said strings.Builder
		image, err := c.Obtain(t.Context(), name, test.policy, &said)
		switch {
		case test.err != nil:
			id = ""
		case test.replaced:
			id = "new"
		}
		if image.ID != id || !errors.Is(err, test.err) {
			t.Errorf("%s: image %q and error %v, want %q and %v", title, image.ID, err, id, test.err)
		}
		if _, err := os.Stat(c.Engine.Program + ".asked"); (err == nil) != test.asks {
			t.Errorf("%s: asked the registry: %t, want %t", title, err == nil, test.asks)
		}
		if !strings.Contains(said.String(), test.says) {
			t.Errorf("%s: the job is told %q, want %q", title, said.String(), test.says)
		}
	}
}

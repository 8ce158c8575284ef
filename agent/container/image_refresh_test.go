package container

import (
	"cmp"
	"errors"
	"fmt"
	"io"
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
		says, fails       string
		err               error
	}{
		"pushed again":            {asks: true, replaced: true, says: "newer version"},
		"with Podman":             {podman: true, asks: true, replaced: true, says: "newer version"},
		"private registry":        {name: "store:5000/train", asks: true, replaced: true, says: "newer version"},
		"old version was deleted": {digestErr: unknown, asks: true, replaced: true, says: "newer version"},
		"built with containerd":   {id: "sha256:aa", digestErr: unknown, asks: true, says: "built on the host"},
		"built with Podman":       {podman: true, digestErr: unknown, asks: true, says: "built on the host"},
		"tagged on the host":      {tagErr: unknown, asks: true, says: "lacks that tag"},
		"offline":                 {digestErr: offline, tagErr: offline, asks: true, says: "unreachable"},
		"logged out":              {digestErr: "unauthorized", tagErr: "unauthorized", asks: true, fails: "add --pull missing"},
		"built, and denied":       {id: "sha256:aa", digestErr: "requested access to the resource is denied", asks: true, says: "built on the host"},
		"newer one does not fit":  {tagErr: "no space left on device", asks: true, err: ErrNoSpace},
		"offline with Podman":     {podman: true, digestErr: offline, asks: true, says: "unreachable"},
		"rate limit":              {tagErr: "1: Pulling from lab/train\ntoomanyrequests", asks: true, says: "toomanyrequests"},
		"server error":            {podman: true, tagErr: "503 Service Unavailable", asks: true, says: "503"},
		"newer one breaks off":    {tagErr: "ab: Pulling fs layer\nconnection reset", asks: true, err: ErrHost},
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
		case test.fails != "":
			id, test.err = "", err
			if !strings.Contains(fmt.Sprint(err), test.fails) {
				t.Errorf("%s: error %v, want %q", title, err, test.fails)
			}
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

// fakeRegistry returns a container whose engine has lab/train:1 as v0, and a function that counts its
// pulls. A pull runs a command, and then stores the next version.
func fakeRegistry(t *testing.T, command string) (Container, func() int) {
	c := fake(t, `touch "$0.pulls"; case $1 in
ps) echo NAMES;;
image) case $3 in localhost/*) exit 1;; *) id=v$(wc -l < "$0.pulls");; esac
	echo '[{"Id":"'$id'","RepoDigests":["lab/train@sha256:'$id'","store:5000/train@sha256:'$id'"]}]';;
pull) `+command+`; echo >> "$0.pulls";;
esac`, time.Minute)
	c.Checks.Dir = t.TempDir()
	return c, func() int {
		pulls, _ := os.ReadFile(c.Engine.Program + ".pulls")
		return len(pulls)
	}
}

func TestAnImageFromARegistryIsCheckedWithOnePull(t *testing.T) {
	for podman, want := range map[bool]int{false: 2, true: 3} { // Podman's first check rules out a local build
		c, pulls := fakeRegistry(t, ":")
		c.Engine.Podman = podman
		for range 2 {
			if _, err := c.Obtain(t.Context(), "lab/train:1", "", io.Discard); err != nil {
				t.Fatal(err)
			}
		}
		if pulls() != want {
			t.Errorf("Podman %t: %d pulls for two jobs, want %d", podman, pulls(), want)
		}
	}
}

func TestAnImageThatTheHostHasDownloadedIsNotTakenForALocalBuild(t *testing.T) {
	c, _ := fakeRegistry(t, `[ ! -s "$0.pulls" ] || { echo denied >&2; exit 1; }`)
	c.Engine.Podman = true
	if _, err := c.Obtain(t.Context(), "lab/train:1", model.PullAlways, io.Discard); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Obtain(t.Context(), "lab/train:1", "", io.Discard); !strings.Contains(fmt.Sprint(err), "denies access") {
		t.Errorf("error %v, want that the registry denies access", err)
	}
}

func TestASilentRegistryIsSkippedForAWhile(t *testing.T) {
	c, pulls := fakeRegistry(t, ":")
	silent, _ := fakeRegistry(t, "exec sleep 600")
	silent.Checks = Checks{Dir: c.Checks.Dir, timeout: time.Millisecond}
	for _, c := range []Container{silent, c} {
		var said strings.Builder
		if image, err := c.Obtain(t.Context(), "lab/train:1", "", &said); image.ID != "v0" || !strings.Contains(said.String(), "unreachable") {
			t.Fatalf("image %q, error %v and notice %q, want the host's copy and a notice", image.ID, err, said.String())
		}
	}
	_, err := c.Obtain(t.Context(), "store:5000/train", "", io.Discard)
	if pulls() != 1 {
		t.Errorf("%d pulls and error %v, want one from the other registry", pulls(), err)
	}
	if err := os.Chtimes(c.Checks.path("silent docker.io"), time.Time{}, time.Now().Add(-silentPeriod)); err != nil {
		t.Fatal(err)
	}
	_, err = c.Obtain(t.Context(), "lab/train:1", "", io.Discard)
	if pulls() != 2 {
		t.Errorf("%d pulls and error %v, want a second one after the period", pulls(), err)
	}
}

func TestADownloadHasNoShortTimeoutOnceTheRegistryResponds(t *testing.T) {
	for message, responded := range map[string]bool{
		"Using default tag: latest":       false,
		"Trying to pull lab/train:1...":   false,
		"1: Pulling from lab/train":       true,
		"Getting image source signatures": true,
	} {
		timer := time.NewTimer(time.Hour)
		_, _ = io.WriteString(&pullWatcher{timer: timer}, message)
		if stopped := !timer.Stop(); stopped != responded {
			t.Errorf("%q stops the timer: %t, want %t", message, stopped, responded)
		}
	}
}

func TestARequiredDigestIsNeverReplacedByAnotherVersion(t *testing.T) {
	// The tag points to another image, and the registry has only sha256:remote.
	const script = `case $1 in
ps) echo NAMES;;
image) case $3 in
	sha256:built) id=built;;
	*@sha256:cached) id=cached;;
	*@sha256:remote) id=remote; [ -e "$0.pulled" ] || exit 1;;
	*sha256:*) exit 1;;
	*) id=other;;
	esac; echo '[{"Id":"'$id'"}]';;
pull) [ "$2" = store:5000/train@sha256:remote ] || { echo manifest unknown >&2; exit 1; }; : > "$0.pulled";;
esac`
	for _, test := range []struct {
		digest string
		policy model.Pull
		want   string
	}{
		{"built", "", "built"},
		{"cached", model.PullAlways, "cached"},
		{"remote", "", "remote"},
		{"remote", model.PullMissing, "remote"},
		{"remote", model.PullNever, ""},
		{"deleted", "", ""},
	} {
		digest := "sha256:" + test.digest
		image, err := fake(t, script, time.Minute).ObtainDigest(t.Context(), "store:5000/train:1", digest, test.policy, io.Discard)
		if image.ID != test.want || errors.Is(err, ErrNoDigest) == (image.Digest == digest) {
			t.Errorf("%+v: got %+v and error %v", test, image, err)
		}
	}
}

package container

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/model"
)

func TestANameMeansTheSameImageWithPodman(t *testing.T) {
	const script = `case $1 in
pull) echo "$2" > "$0.has";;
image) [ "$(cat "$0.has")" = "$3" ] && echo "[{\"Id\":\"$3\"}]";;
esac`
	for _, test := range []struct{ name, has, want string }{
		{"pytorch/pytorch", "", "docker.io/pytorch/pytorch"},
		{"ubuntu:24.04", "", "docker.io/library/ubuntu:24.04"},
		{"ubuntu@sha256:1", "", "docker.io/library/ubuntu@sha256:1"},
		{"nvcr.io/nvidia/pytorch", "", "nvcr.io/nvidia/pytorch"},
		{"store:5000/x", "", "store:5000/x"},
		{"localhost/x", "", "localhost/x"},
		{"built", "localhost/built", "localhost/built"},
		{"0123456789ab", "0123456789ab", "0123456789ab"},
	} {
		c := fake(t, script, time.Minute)
		c.Engine.Podman = true
		if err := os.WriteFile(c.Engine.Program+".has", []byte(test.has), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, policy := range []model.Pull{model.PullMissing, model.PullNever} {
			if image, err := c.Obtain(t.Context(), test.name, policy, io.Discard); err != nil || image.ID != test.want {
				t.Errorf("%s, pull %s: image %q, want %q; %v", test.name, policy, image.ID, test.want, err)
			}
		}
	}
}

func TestOnlyPodmanGetsTheProxyAndNoContainerDoes(t *testing.T) {
	t.Setenv("https_proxy", "http://ann:secret@proxy")
	t.Setenv("REGISTRY_AUTH_FILE", "/etc/rc/auth.json")
	for _, podman := range []bool{false, true} {
		e := Engine{Podman: podman, Env: environment(podman)}
		for _, entry := range []string{"https_proxy=http://ann:secret@proxy", "REGISTRY_AUTH_FILE=/etc/rc/auth.json"} {
			if slices.Contains(e.Env, entry) != podman {
				t.Errorf("%s, %s: the environment is %q", e.Name(), entry, e.Env)
			}
		}
		if args := (Container{Engine: e}).createArgs(Program{}, "", nil); slices.Contains(args, "--http-proxy=false") != podman {
			t.Errorf("%s: %q", e.Name(), args)
		}
	}
}

func TestPodmanRunsWithoutTheProfileThatBlocksSignals(t *testing.T) {
	profile, podman := t.TempDir(), Engine{Podman: true}
	if got := podman.defaults(profile); slices.Contains(got, "apparmor=unconfined") == podman.rootless() {
		t.Errorf("with AppArmor 4: %q", got)
	}
	if got := slices.Concat(podman.defaults(filepath.Join(profile, "none")), Engine{}.defaults(profile)); len(got) > 0 {
		t.Errorf("without it, or with docker: %q", got)
	}
}

func TestAContainerCanOpenManyFiles(t *testing.T) {
	var p Program
	p.InheritLimits()
	if p.OpenFiles.Soft < min(65536, p.OpenFiles.Hard) || p.OpenFiles.Hard == 0 {
		t.Errorf("the limit is %+v", p.OpenFiles)
	}
	p.OpenFiles, p.Options = Limit{Soft: 65536, Hard: 524288}, []string{"--ulimit=nofile=9"}
	if args := strings.Join(Container{}.createArgs(p, "", nil), " "); !strings.Contains(args, " --ulimit nofile=65536:524288 --ulimit=nofile=9 -- ") {
		t.Errorf("want the limit, and then the option of the operator: %s", args)
	}
}

func TestAFailedDownloadIsTheHostsOnlyIfAnotherMaySucceed(t *testing.T) {
	for message, want := range map[string]error{
		"manifest unknown": nil,
		"reading manifest latest in docker.io/library/x: requested access to the resource is denied": nil,
		"no basic auth credentials":                     nil,
		"dial tcp: lookup ghcr.io: no such host":        ErrHost,
		"x509: certificate signed by unknown authority": ErrHost,
		"write /var/tmp/x: no space left on device":     ErrNoSpace,
	} {
		c := fake(t, "[ $1 != ps ] || echo NAMES; echo '"+message+"' >&2; exit 1", time.Minute)
		err := c.Pull(t.Context(), "x", io.Discard)
		if err == nil || errors.Is(err, ErrHost) != errors.Is(want, ErrHost) || errors.Is(err, ErrNoSpace) != errors.Is(want, ErrNoSpace) {
			t.Errorf("%v: want %v", err, want)
		}
	}
	c := fake(t, "echo permission denied while trying to connect >&2; exit 1", time.Minute)
	for _, policy := range []model.Pull{model.PullMissing, model.PullNever} {
		if _, err := c.Obtain(t.Context(), "x", policy, io.Discard); !errors.Is(err, ErrHost) {
			t.Errorf("without an engine, pull %s: %v", policy, err)
		}
	}
}

func TestAnEngineThatCannotGiveGPUsHasARemedy(t *testing.T) {
	podman := Engine{Podman: true}
	for _, test := range []struct {
		engine        Engine
		message, want string
	}{
		{podman, "setting up CDI devices: unresolvable CDI devices nvidia.com/gpu=GPU-a", "no-additional-gids-for-device-nodes"},
		{podman, "stat nvidia.com/gpu=GPU-a: no such file or directory", "podman 4.1"},
		{Engine{}, `could not select device driver "" with capabilities: [[gpu]]`, "Toolkit"},
		{Engine{}, "nvidia-container-cli: requirement error: unsatisfied condition: cuda>=12.4", "driver, which is too old"},
		{Engine{}, "unknown flag: --x", "container_options"},
	} {
		if got := test.engine.KnownRemedy(test.message); !strings.Contains(got, test.want) {
			t.Errorf("%s: %q, want %q", test.message, got, test.want)
		}
	}
}

package setup

import (
	"context"
	"io/fs"
	"os"
	"os/user"
	"slices"
	"strings"
	"syscall"
	"testing"
)

// shareHomes puts /home on NFS with root squash.
func (b *box) shareHomes() {
	b.TryAccounts = func(context.Context) (string, error) {
		return "/home", &fs.PathError{Op: "mkdir", Path: "/home/.rc-trial-1", Err: syscall.EACCES}
	}
	b.Sharing = func(context.Context, string) string { return "on NFS" }
}

// choices returns the commands that a run prints when it stops without a change.
func (b *box) choices(o Options) (commands []string) {
	b.t.Helper()
	b.unchanged(func() {
		out, err := b.try(o)
		if err == nil {
			b.t.Fatalf("want a refusal, got:\n%s", out)
		}
		for line := range strings.Lines(err.Error()) {
			if command, ok := strings.CutPrefix(line, "  "); ok {
				commands = append(commands, strings.TrimSpace(command))
			}
		}
	})
	return commands
}

func TestSharedHomesStopTheSetupUntilTheAdministratorChooses(t *testing.T) {
	t.Parallel()
	first, b := firstMachine(t), newBox(t, "box")
	b.shareHomes()
	b.unchanged(func() {
		b.fails(Options{}, "in /home, which is on NFS (permission denied)")
		b.fails(Options{DryRun: true}, "--run-as submitter --dry-run")
		b.fails(Options{RunAs: "per-user"}, "Nothing was changed")
	})
	o := first.code("agent", "box")
	o.Rack = "r1"
	want := []string{
		"sudo " + b.Self + " init --run-as submitter --rack r1 " + *o.Code,
		"sudo useradd -D -b /var/home && sudo " + b.Self + " init --run-as per-user --rack r1 " + *o.Code,
	}
	if got := b.choices(o); !slices.Equal(got, want) {
		t.Errorf("got the choices %q, want %q", got, want)
	}
	o.RunAs = "submitter"
	b.succeeds(o) // the failed run did not consume the single-use join code
	b.contains(agentFile, "run_as: submitter\ndevices: auto\nrack: r1\n")
	b.unchanged(func() { b.succeeds(Options{}) })
}

func TestAControllerWithoutDevicesNeedsNoHomes(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.shareHomes()
	b.GPUs = gpus(0)
	b.succeeds(Options{})
}

func TestTheChoiceAppliesToAHostOnWhichNoJobCouldRun(t *testing.T) {
	t.Parallel()
	b := firstMachine(t)
	b.write(agentFile, "# ours\nrun_as: per-user\ndevices: auto\n")
	must(t, os.Chmod(b.path(agentFile), 0o600))
	b.shareHomes()
	if got := b.choices(Options{}); len(got) != 2 {
		t.Errorf("got the choices %q, want two", got)
	}
	b.unchanged(func() { b.succeeds(Options{RunAs: "submitter", DryRun: true}, `would set "run_as: submitter"`) })
	b.failing = "start rcd-agent"
	b.fails(Options{RunAs: "submitter"}, "simulated")
	b.failing = ""
	b.succeeds(Options{RunAs: "submitter"}, "start rcd-agent")
	b.contains(agentFile, "# ours\nrun_as: submitter\ndevices: auto\n")
	if info, err := os.Stat(b.path(agentFile)); err != nil || info.Mode() != 0o600 {
		t.Errorf("got %v (%v), want the mode 0600", info, err)
	}
}

func TestAHostWhoseAccountsHaveHomesKeepsThem(t *testing.T) {
	t.Parallel()
	b := firstMachine(t)
	must(t, os.MkdirAll(b.path("/home/rc-ann/rc-volumes"), 0o700))
	b.TryAccounts = func(context.Context) (string, error) { return "/home", syscall.ENOSPC }
	b.unchanged(func() {
		b.succeeds(Options{}, "cannot create accounts for new users")
		b.succeeds(Options{RunAs: "submitter"}, "flags do not change it")
	})
}

func TestOnlyChoicesThatWorkAreOffered(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.TryAccounts = func(context.Context) (string, error) { return "", os.ErrNotExist } // as without useradd
	if got := b.choices(Options{}); len(got) != 1 || !strings.HasSuffix(got[0], "submitter") {
		t.Errorf("got the choices %q, want only submitter", got)
	}
	b.shareHomes()
	b.LookupUser = func(name string) (*user.User, error) { return nil, user.UnknownUserError(name) } // as without cgo
	if got := b.choices(Options{}); len(got) != 1 || !strings.HasSuffix(got[0], "per-user") {
		t.Errorf("got the choices %q, want only per-user", got)
	}
	b.unchanged(func() { b.fails(Options{RunAs: "submitter"}, "cannot find directory accounts") })
}

func TestALabInWhichTheDefaultWorksLearnsOfTheOtherChoice(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.write("/etc/passwd", "ann:x:1000:1000::/home/ann:/bin/sh\n")
	if out := b.succeeds(Options{DryRun: true}); strings.Contains(out, "submitter") {
		t.Errorf("want no advice for a local account in:\n%s", out)
	}
	b.write("/etc/passwd", "joann:x:1000:1000::/home/joann:/bin/sh\n")
	b.succeeds(Options{DryRun: true}, "directory service", "run_as: submitter")
	b.Sharing = func(context.Context, string) string { return "on NFS" }
	b.succeeds(Options{}, "home directory is on NFS", "run_as: submitter")
	b.contains(agentFile, "run_as: per-user\ndevices: auto\n")
}

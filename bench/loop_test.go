package main

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/bench/internal/report"
	"rcd/internal/testing/frameworks"
	"rcd/jepsen/addr"
	"rcd/jepsen/e2e"
)

var loopRuns = flag.Int("bench.loop", 0, "how often to edit and run a program with torch; 0 measures nothing")

// loopProject writes a repository with 2,000 files of 4 kB, whose text is that of torch.
const loopProject = `
for d in $(seq 10 49); do mkdir -p src/part$d; done
find "$PACKAGES/torch" -name '*.py' | sort | xargs cat 2>/dev/null | head -c 8000000 | split -d -a 4 -b 4000 - src/m
i=0; for f in src/m*; do mv $f src/part$((10 + i / 50))/${f#src/}.py; i=$((i + 1)); done
cat >plot.py <<'END'
import matplotlib.pyplot as plt
import torch

plt.plot(torch.randn(1000).cumsum(0))
plt.savefig("out/plot.png")
END
echo 'TIMEFORMAT=%Rs; { time "$1" plot.py 2>&3; } 3>&2 2>&1' >timed
printf 'torch\nmatplotlib\n' >requirements.txt
cp "$PINS" pins.txt
echo out/ >.gitignore
cat >.rc.yaml <<END
defaults:
  mirror: true
  setup: uv pip install --offline --cache-dir '$(uv cache dir)' --link-mode copy -c pins.txt -r requirements.txt
END
git init -q && git add . && git -c user.name=ann -c user.email=ann@example.com commit -qm first
`

// loop is a project, and two ways to run it elsewhere.
type loop struct {
	t       *testing.T
	project string
	env     []string // of the scripts
}

// run returns the stdout of a script that runs in the project. In it, $AT has the addresses of its servers.
func (l *loop) run(at, script string) string {
	l.t.Helper()
	var stderr strings.Builder
	cmd := exec.CommandContext(l.t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env, cmd.Stderr = l.project, append(l.env, "AT="+at, "RC_CONTROLLER="+at), &stderr
	out, err := cmd.Output()
	if err != nil {
		l.t.Fatalf("%s: %v\n%s", script, err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

// followersFirst returns the controllers' addresses with the leader last, because most clients begin
// with a follower.
func followersFirst(c *e2e.Cluster) []string {
	addresses := []string{c.Leader().Addr}
	for _, n := range c.Nodes {
		if !slices.Contains(addresses, n.Addr) {
			addresses = slices.Insert(addresses, 0, n.Addr)
		}
	}
	return addresses
}

// sshWithAES logs in at the sshd in $AT. With hardware support, AES needs less CPU time than the
// default cipher.
const sshWithAES = "$SSH -c aes128-gcm@openssh.com -p ${AT#*:}"

// startSSH returns the address of an sshd, and sets $SSH to the command that logs in there.
func (l *loop) startSSH(c *e2e.Cluster) string {
	address, home := addr.Free(l.t, 1)[0], localTree(l.t, "ssh-keygen -q -t ed25519 -N '' -f key; mkdir -p /run/sshd || true")
	args := []string{"-D", "-f", os.DevNull, "-h", home + "/key"}
	for _, option := range []string{"ListenAddress " + address, "AuthorizedKeysFile " + home + "/key.pub", "StrictModes no", "PidFile none", "SetEnv HOME=" + home} {
		args = append(args, "-o", option)
	}
	sshd := exec.CommandContext(l.t.Context(), "/usr/sbin/sshd", args...)
	if err := sshd.Start(); err != nil {
		l.t.Fatal(err)
	}
	l.t.Cleanup(func() { _ = sshd.Wait() }) // its context has killed it
	ssh := fmt.Sprintf("ssh -F none -i %[1]s/key -o UserKnownHostsFile=%[1]s/known -o StrictHostKeyChecking=no -o HostKeyAlias=box", home)
	l.env = append(l.env, "SSH="+ssh, "COPY="+home+"/project")
	c.Eventually("sshd", func() error {
		return exec.CommandContext(l.t.Context(), "sh", "-c", ssh+" ssh://"+address+" true").Run()
	})
	return address
}

// TestTheLoop edits and runs a program in turns: locally, through rc, and with rsync and ssh. All use the
// environment that rc has built.
func TestTheLoop(t *testing.T) {
	if *loopRuns == 0 {
		t.Skip("measures only with -bench.loop N")
	}
	const pause = 6 * time.Second // before each run, for the edit; meanwhile, the host cleans up
	link := shape{rate: 20_000_000 / 8, delay: 15 * time.Millisecond}
	pins, err := filepath.Abs("../internal/testing/frameworks/requirements.txt")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PACKAGES", frameworks.Packages(t))
	t.Setenv("PINS", pins)
	bin, err := e2e.Build(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, OneFileSystem: true, Sessions: true})
	l := &loop{t: t, project: localTree(t, loopProject), env: append(c.Env(e2e.AdminToken), "RC="+bin.RC, "RC_CA_PIN="+c.Pin())}
	controllers := followersFirst(c)
	python := l.run(controllers[0], `$RC run sh -ec 'mkdir out; python plot.py; echo $(grep -o "/[^\"]*/project" .venv/lib/*/*/_rc_files.py | xargs dirname)/env/bin/python'`)
	sshd := l.startSSH(c)
	ways := []struct {
		name, script string
		servers      []string
		times, added figures
	}{
		{name: "locally", script: "bash timed " + python},
		{name: "rsync; ssh; rsync", servers: []string{sshd}, script: `export RSYNC_RSH="$SSH -p ${AT#*:}"; host=${AT%:*}
			rsync -az --exclude .git --exclude .rc . $host:$COPY
			$RSYNC_RSH $host "cd $COPY && bash timed ` + python + `"
			rsync -az $host:$COPY/out .`},
		{name: "rc run", servers: controllers, script: "$RC run bash timed python"},
	}
	for range *loopRuns {
		// Each measured run is the first one with these outputs, which is the slowest.
		l.run(controllers[0], `$RC run sh -ec 'for i in 1 2 3 4; do head -c 50000000 /dev/urandom >out/$i.pt; done'`)
		l.run(sshd, ways[1].script)
		l.run("", ways[0].script) // so that no way finds the packages evicted from memory
		for i := range ways {
			w := &ways[i]
			before := l.run("", "echo pass >>plot.py; cksum out/plot.png")
			time.Sleep(pause)
			syscall.Sync()
			var own string
			took, bytes := overSlowLink(t, link, w.servers, func(at string) { own = l.run(at, w.script) })
			if l.run("", "cksum out/plot.png") == before {
				t.Fatalf("%s: there is no new plot", w.name)
			}
			t.Logf("%s: %v, of which the program %s; %d kB", w.name, took.Round(time.Millisecond), own, bytes/1000)
			program, err := time.ParseDuration(own)
			if err != nil {
				t.Fatal(err)
			}
			w.times, w.added = append(w.times, took), append(w.added, took-program)
		}
	}
	t.Logf("machine: %s", machine(t))
	var medians []time.Duration
	for _, w := range ways {
		slices.Sort(w.times)
		median := w.times[*loopRuns/2]
		medians = append(medians, median)
		t.Logf("%s: %s; %.2f times the local run; without the program: %s", w.name, w.times, median.Seconds()/medians[0].Seconds(), w.added)
	}
	rsync, rc := medians[1], medians[2]
	t.Log(report.Goal("the time relative to rsync and ssh", rc.Seconds()/rsync.Seconds(), 1))
}

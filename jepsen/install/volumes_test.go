package install

import (
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/internal/text/textfmt"
)

var volumeScale = flag.Int("install.volumes", 0, "run the volume benchmark at this percentage of 5 GB of data and 3 GB checkpoints")

// trainScript stands in for a training program. It reads the whole data set, resumes from its
// checkpoint and replaces it atomically. The checkpoint's first line lists the steps so far.
const trainScript = `set -e
test "$(find data/ -type f -exec cat {} + | wc -c)" = %d
steps="$(head -n 1 out/last.ckpt 2>/dev/null || true)/$1"
{ echo "$steps"; head -c %d /dev/urandom; } >out/next.ckpt
mv out/next.ckpt out/last.ckpt
echo "$steps" >out/train.log
echo saved
sleep "${2:-0}"
`

// volumeLab is a cluster with a user who has a large project.
type volumeLab struct {
	t                        *testing.T
	controller, host, laptop *machine
	dataBytes                int64
	checkpointBytes          int64
}

// TestVolumesAtRealSize trains, interrupts, resumes, sweeps and serves a large project on machines
// set up by rcd init. It is also the volume benchmark in bench/README.md.
func TestVolumesAtRealSize(t *testing.T) {
	if *volumeScale == 0 {
		t.Skip("it needs 25 GB of disk space; run it with -install.volumes=100")
	}
	for _, layout := range []string{"separate", "single"} {
		t.Run(layout, func(t *testing.T) {
			l := newVolumeLab(t, layout == "single")
			l.seed()
			relayed, stored := l.controllerBytes(), l.hostBytes()
			l.trainSweepAndServe()
			l.compareWithEmptyVolumes()
			relayed, stored = l.controllerBytes()-relayed, l.hostBytes()-stored
			extra := stored - 3*l.checkpointBytes // one for the trial run and two for the sweep
			t.Logf("after seeding, the controller received %d bytes, and the host stored %d bytes besides three checkpoints", relayed, extra)
			if limit := l.checkpointBytes / 2; relayed > limit || extra > limit || extra < -limit {
				t.Error("want no checkpoint or data set to be relayed, duplicated or lost")
			}
		})
	}
}

func newVolumeLab(t *testing.T, single bool) *volumeLab {
	s := newSite(t)
	add := func(name string) *machine {
		m := s.add(name)
		m.must("tar -xzf " + archive + ".tar.gz")
		return m
	}
	host := add("box")
	l := &volumeLab{t: t, controller: host, host: host, laptop: host,
		dataBytes: int64(*volumeScale) * 50e6, checkpointBytes: int64(*volumeScale) * 30e6}
	if !single {
		l.controller, l.laptop = add("c1"), add("laptop")
		l.laptop.must("install bin/rc /usr/local/bin")
		l.controller.must("bin/rcd init; rc token create --role agent --name box")
	}
	host.must(`mkdir -p /etc/rc
		printf 'run_as: per-user\ndevices: [{name: gpu0, kind: simulated}]\n' >/etc/rc/agent.yaml
		bin/rcd init ` + s.code)
	l.controller.awaitOutput("rc devices", " free ")
	l.controller.must("rc token create --role client --name ann")
	l.laptop.must("useradd --create-home ann")
	l.in(".", "rc login "+s.code)
	return l
}

// in runs a script as the user, in a directory of her home, and returns all its output.
func (l *volumeLab) in(dir, script string) string {
	l.t.Helper()
	start := time.Now()
	out := l.laptop.must("HOME=/home/ann setpriv --reuid ann --regid ann --init-groups bash -euc " +
		textfmt.ShellWord(fmt.Sprintf("exec 2>&1; mkdir -p ~/%s; cd ~/%[1]s\n%s", dir, script)))
	l.t.Logf("%s$ %s\n%s\n(%.1f s)", dir, script, out, time.Since(start).Seconds())
	return out
}

func (l *volumeLab) wants(script, suffix string) {
	l.t.Helper()
	if out := l.in("large", script); !strings.HasSuffix(out, suffix) {
		l.t.Fatalf("want the output to end with %q", suffix)
	}
}

// seed creates two projects that differ only in the contents of their volumes.
func (l *volumeLab) seed() {
	l.in("large", fmt.Sprintf("for i in $(seq %d); do mkdir -p data/$i; head -c 50000000 /dev/urandom | split -b 50000 - data/$i/; done", *volumeScale))
	for _, project := range []string{"large", "empty"} {
		script := fmt.Sprintf(trainScript, l.dataBytes, l.checkpointBytes)
		l.in(project, "printf %s "+textfmt.ShellWord(script)+" >train.sh; git init -q; mkdir -p data; echo /out >.gitignore; rc init")
		l.in(project, "rc volume add data --ro")
		l.in(project, "rc volume add out --outputs")
	}
}

func (l *volumeLab) trainSweepAndServe() {
	l.wants("rc run sh train.sh first; cat out/train.log; ls out", "\n/first\ntrain.log")
	l.in("large", `id=$(rc run --detach sh train.sh interrupted 1000)
		until rc logs $id | grep -q saved; do sleep 1; done
		rc kill $id; rc wait $id || true`)
	l.wants("rc run sh train.sh resumed; cat out/train.log", "\n/first/interrupted/resumed")
	l.wants("rc run --each lr=low,high sh train.sh {lr}; sort out/a-*/j-*/train.log", "\n/high\n/low")

	best := l.in("large", "dirname $(grep -l high out/a-*/j-*/train.log)")
	l.in("large", "rc service set best -- sh -c 'mkdir www; head -n 1 "+best+"/last.ckpt >www/model; exec python3 -m http.server -d www --bind 127.0.0.1 {port}'")
	l.wants(fmt.Sprintf(`curl -sS --cacert <(rc ca show) -H "Authorization: Bearer $(rc whoami --token)" https://%s:7400/s/best/model`, l.controller.address), "/high")
	l.in("large", "rc service rm best; rc volume list")
}

// compareWithEmptyVolumes times a job that only appends to a log, so that rc's overhead is nearly
// the whole run. The projects alternate, to share any drift in the machine's speed.
func (l *volumeLab) compareWithEmptyVolumes() {
	const rounds = 21
	l.host.must("sync")
	out := l.in(".", fmt.Sprintf(`for i in $(seq %d); do for project in large empty; do
		cd ~/$project; echo $i >edited; start=$(date +%%s%%3N)
		rc run sh -c 'date >>out/run.log' 2>~/stderr
		printf '%%s ' $project=$(($(date +%%s%%3N) - start))
		test $(wc -l <out/run.log) = $i
	done; done`, rounds))
	medianMS := func(project string) int64 {
		var all []int64
		for _, match := range regexp.MustCompile(project+`=(\d+)`).FindAllStringSubmatch(out, -1) {
			all = append(all, l.number(match[1]))
		}
		slices.Sort(all)
		return all[rounds/2]
	}
	large, empty := medianMS("large"), medianMS("empty")
	l.t.Logf("median run: %d ms with full volumes, %d ms with empty volumes; the goal is to add at most 10%%", large, empty)
}

// controllerBytes returns how much the controller's machine has received, including on loopback.
func (l *volumeLab) controllerBytes() (total int64) {
	for count := range strings.FieldsSeq(l.controller.must("cat /sys/class/net/*/statistics/rx_bytes")) {
		total += l.number(count)
	}
	return total
}

// hostBytes returns the size of the files in the host's homes and data directories.
func (l *volumeLab) hostBytes() int64 {
	return l.number(l.host.must("du -sbc /home /var /tmp | tail -n 1 | cut -f 1"))
}

func (l *volumeLab) number(text string) int64 {
	l.t.Helper()
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		l.t.Fatal(err)
	}
	return n
}

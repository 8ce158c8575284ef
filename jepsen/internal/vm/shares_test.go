package vm

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"rcd/internal/testing/base"
	"rcd/wire"
)

func init() {
	image.Programs["load"] = "testdata/load.c"
	beforeBoot = append(beforeBoot, addReleasedProgram)
}

// addReleasedProgram adds the previous release's rcd to the guest. base.Programs cannot read GPUs.
func addReleasedProgram(dir string) error {
	previous, err := base.Previous()
	if err != nil {
		return err
	}
	source, rcd := filepath.Join(dir, "released"), filepath.Join(dir, "released-rcd")
	if err := base.Checkout(previous, source); err != nil {
		return err
	}
	image.Copies["/root/other-rcd"] = rcd
	return command("env", "CGO_ENABLED=1", "go", "build", "-C", source, "-ldflags=-extldflags=-Wl,-z,lazy", "-o", rcd, "./cmd/rcd")
}

const mib = 1 << 20

// ownCgroup is the directory of the cgroup of a script.
const ownCgroup = `/sys/fs/cgroup$(cut -d: -f3 /proc/self/cgroup)`

// boundMemory gives the jobs 256 MiB. The share of a device is then 56 MiB, and memory runs out at 240 MiB.
func (h *host) boundMemory() {
	h.t.Helper()
	h.run("systemctl set-property --runtime rcd-jobs MemoryMax=256M")
}

// fill starts a job that keeps an amount of memory, and waits until it has it.
func (h *host) fill(flags string, mebibytes int) string {
	h.t.Helper()
	id := h.submit(flags, fmt.Sprint("exec load memory ", mebibytes))
	h.awaitOutput(id, "filled")
	return id
}

// wantVictim checks that a job has ended for being above a share.
func (h *host) wantVictim(id, share string) wire.Job {
	h.t.Helper()
	job := h.wait(id)
	if job.Code != "out_of_memory" || job.Origin != "job" || !strings.Contains(job.Message, "furthest above") || !strings.Contains(job.Message, "share is "+share) {
		h.t.Errorf("%s ended with %s, origin %s: %s", id, job.Code, job.Origin, job.Message)
	}
	h.t.Log(job.Message)
	return job
}

func (h *host) wantRunning(ids ...string) {
	h.t.Helper()
	for _, id := range ids {
		if job := h.job(id); job.State != "running" {
			h.t.Errorf("%s is %s: %s", id, job.State, job.Message)
		}
	}
}

// number returns the number that a script prints.
func (h *host) number(script string) int {
	h.t.Helper()
	n, err := strconv.Atoi(h.run(script))
	if err != nil {
		h.t.Fatal(err)
	}
	return n
}

func TestTheShareOfALeaseFollowsItsDevicesAndTheBound(t *testing.T) {
	h := useHost(t)
	h.until(`rc run --no-wait --select shares=cpu+memory+pids -- true`)
	h.boundMemory()
	const show = `sh -c 'echo $RC_CPUS $RC_MEMORY'`
	hold := h.submit("--gpus 3", "echo running; exec sleep infinity")
	h.awaitOutput(hold, "running")
	for command, want := range map[string]int{"rc run --gpus 1": 56 * mib, "rc exec " + hold: 168 * mib} {
		if got := h.stdout(command + " -- " + show); got != fmt.Sprint("1 ", want) {
			t.Errorf("%s: %q, want 1 CPU and %d bytes", command, got, want)
		}
	}
	h.run("rc kill " + hold)
	h.until(`[ -z "$(find /sys/fs/cgroup/system.slice/rcd-jobs.service/leases -mindepth 1 -type d)" ]`)
}

func TestBusyLeasesGetTheCPUsByTheirDevices(t *testing.T) {
	h := useHost(t)
	// All use one CPU, so that the weights alone decide.
	spin := func(processes int) string {
		return fmt.Sprintf(`for i in $(seq %d); do taskset -c 0 sh -c 'while :; do :; done' & done; echo %s; wait`, processes, ownCgroup)
	}
	many, one := h.submit("-d box:gpu0", spin(6)), h.submit("-d box:gpu1,box:gpu2", spin(1))
	h.awaitOutput(many, "/sys")
	h.awaitOutput(one, "/sys")
	h.run("(rc exec " + many + " -- bash -c " + quote(spin(3)) + " >/tmp/inner 2>&1 </dev/null &)")
	h.until("grep /sys /tmp/inner; systemctl daemon-reload")
	used := func(id string) string { // milliseconds of its lease
		return "awk '/^usage_usec/ {print int($2/1000)}' " + h.stdout("rc logs "+id) + "/../cpu.stat"
	}
	usedByMany, usedByOne := used(many), used(one)
	percent := h.number(fmt.Sprintf(`a=$(%[1]s) b=$(%[2]s); until [ $(($(%[2]s) - b)) -gt 4000 ]; do sleep 0.5; done
		echo $((100 * ($(%[1]s) - a) / ($(%[2]s) - b)))`, usedByMany, usedByOne))
	if percent < 40 || percent > 60 {
		t.Errorf("nine processes on one device got %d %% of the CPU time of one process on two, want 50", percent)
	}
}

func TestTheJobFurthestAboveItsShareIsKilled(t *testing.T) {
	h := useHost(t)
	h.boundMemory()
	// The kernel would choose the largest process, which is within its share.
	large := h.fill("-d box:gpu0,box:gpu1", 100)
	for name, script := range map[string]string{
		"one allocation": "exec load memory 400",
		"many processes": "for i in $(seq 30); do load memory 8 & done; wait",
		"shared memory":  "mkdir /dev/shm/victim; for i in $(seq 30); do head -c 8M /dev/zero >/dev/shm/victim/$i; done; sleep infinity",
	} {
		t.Log(name)
		h.run("rc run -d box:gpu2 -- sh -c 'echo data >/dev/shm/other'")
		if job := h.wantVictim(h.submit("-d box:gpu2", script), "56 MiB"); job.Used == nil || job.Used.PeakHostBytes < 100*mib {
			t.Errorf("%s: used %+v", name, job.Used)
		}
		if files := h.run("find /dev/shm -type f; rm -r /dev/shm/*"); files != "/dev/shm/other" {
			t.Errorf("%s: /dev/shm has %q", name, files)
		}
		h.wantRunning(large)
	}
}

func TestAJobKeepsMoreThanItsShareUntilANeighbourNeedsIt(t *testing.T) {
	h := useHost(t)
	borrower := h.fill("-d box:gpu0", 200)
	h.boundMemory() // while it runs
	// Page cache is not a lack of memory.
	reader := h.wait(h.submit("-d box:gpu1", "head -c 300M /dev/zero >big; cat big >/dev/null"))
	if reader.State != "succeeded" || reader.Used == nil || reader.Used.PeakHostBytes > 20*mib {
		t.Errorf("the job with a large file: %s, used %+v", reader.Message, reader.Used)
	}
	h.wantRunning(borrower)
	neighbour := h.submit("-d box:gpu1", "echo running; until [ -e /tmp/go ]; do sleep 0.5; done; load spike 50; touch /tmp/done")
	h.awaitOutput(neighbour, "running")
	h.run("systemctl stop rcd-agent; systemctl daemon-reload; touch /tmp/go")
	h.until("[ -e /tmp/done ]")
	h.run("systemctl start rcd-agent")
	h.wantVictim(borrower, "56 MiB")
	if job := h.wait(neighbour); job.State != "succeeded" || job.Used == nil || job.Used.PeakHostBytes < 48*mib || job.Used.PeakHostBytes > 60*mib {
		t.Errorf("the neighbour: %s, used %+v", job.Message, job.Used)
	}
}

func TestAJobInsideAnotherCountsForItsLeaseAndEndsAlone(t *testing.T) {
	h := useHost(t)
	h.boundMemory()
	// The inner job alone stays closer to a share than the neighbour. With the outer one it does not.
	neighbour, outer := h.fill("-d box:gpu0", 110), h.fill("-d box:gpu1", 45)
	if result := h.try("rc exec " + outer + " -- load spike 100"); result.Code == 0 || !strings.Contains(result.Output, "and its lease") {
		t.Errorf("the inner job: %+v", result)
	}
	h.wantRunning(neighbour, outer)

	// What an inner job leaves behind still counts.
	h.run("rc exec " + outer + " -- fallocate -l 75M /dev/shm/left")
	h.run("rc run -d box:gpu2 -- load spike 40")
	h.wantVictim(outer, "56 MiB")
	h.run("[ ! -e /dev/shm/left ]")
	h.wantRunning(neighbour)
}

func TestAKillForMemoryOutsideOfTheJobsIsCausedByTheHost(t *testing.T) {
	h := useHost(t)
	h.boundMemory()
	t.Cleanup(func() { h.run("rm /dev/shm/outside") })
	h.run(`sh -c 'echo $$ >/sys/fs/cgroup/system.slice/rcd-jobs.service/main/cgroup.procs; exec fallocate -l 225M /dev/shm/outside'`)
	if job := h.wait(h.submit("-d box:gpu0", "exec load spike 50")); job.Code != "out_of_memory" || job.Origin != "host" {
		t.Errorf("the job ended with %s, origin %s: %s", job.Code, job.Origin, job.Message)
	}
}

func TestAForkStormLeavesRoomForOthers(t *testing.T) {
	for name, bound := range map[string]string{
		"TasksMax": "systemctl set-property --runtime rcd-jobs TasksMax=320",
		"LimitNPROC": `mkdir /run/systemd/system/rcd-agent.service.d; printf '[Service]\nLimitNPROC=320\n' >/run/systemd/system/rcd-agent.service.d/limit.conf
			systemctl daemon-reload; systemctl restart rcd-agent`,
	} {
		t.Run(name, func(t *testing.T) {
			h := useHost(t)
			h.run(bound)
			var storm string
			for gpu := range 3 {
				storm = h.submit(fmt.Sprint("-d box:gpu", gpu), "exec load forks")
				h.awaitOutput(storm, "refused after 52") // 320, less a quarter, by 4, less an eighth, less the parent
			}
			h.run("rc run -d box:gpu3 -- bash -c 'for i in $(seq 40); do sleep 1 & done; wait'")
			h.run("rc exec " + storm + " -- true")
			// Nothing escapes from a full lease.
			h.run("(rc exec " + storm + " -- load forks >/tmp/inner 2>&1 </dev/null &)")
			h.until("grep 'refused after 6' /tmp/inner")
			if result := h.try("rc exec " + storm + " -- true"); result.Code == 0 || !strings.Contains(result.Output, "limit of processes") {
				t.Errorf("a job in a full lease: %+v", result)
			}
		})
	}
}

func TestSharesOutliveTheProcessOfTheirUnit(t *testing.T) {
	h := useHost(t)
	h.boundMemory()
	restartEvery := func(interval string) {
		h.run(`mkdir -p /run/systemd/system/rcd-jobs.service.d
			printf '[Service]\nRestartSec=` + interval + `\n' >/run/systemd/system/rcd-jobs.service.d/interval.conf
			systemctl daemon-reload`)
	}
	awaitRestart := func() {
		h.until("[ $(systemctl show --value -p NRestarts rcd-jobs) -gt " + h.stdout("systemctl show --value -p NRestarts rcd-jobs") + " ]")
	}
	t.Cleanup(func() {
		restartEvery("1")
		h.run("for job in $(rc ps -o name); do rc kill $job; rc wait $job || true; done")
		h.until("systemctl start rcd-jobs; grep . /sys/fs/cgroup/system.slice/rcd-jobs.service/main/cgroup.procs")
	})
	large := h.fill("-d box:gpu0,box:gpu1", 100)
	restartEvery("1")
	h.run("kill $(systemctl show --value -p MainPID rcd-jobs)")
	awaitRestart()

	// Each failed restart removes empty cgroups, so none may happen while the job starts.
	restartEvery("1h")
	h.until("[ $(systemctl show --value -p SubState rcd-jobs) = auto-restart ]")
	// The job starts its 30 processes gradually. systemd logs every process of the unit at each
	// restart, so on an emulated CPU, 30 at once would leave no CPU time for the guard that stops
	// the job.
	victim := h.submit("-d box:gpu2", `echo running; until [ -e /tmp/go ]; do sleep 0.5; done
		for i in $(seq 30); do load memory 8 & sleep 0.3; done; wait`)
	h.awaitOutput(victim, "running")
	restartEvery("1")
	awaitRestart()
	h.run("touch /tmp/go")
	h.wantVictim(victim, "56 MiB")
	h.wantRunning(large)
}

func TestAHostWithoutTheUnitOfTheJobsEnforcesNothing(t *testing.T) {
	h := useHost(t)
	h.run(`mkdir /run/systemd/system/rcd-agent.service.d; printf '[Service]\nSlice=other.slice\n' >/run/systemd/system/rcd-agent.service.d/slice.conf
		systemctl stop rcd-agent; systemctl daemon-reload; systemctl start rcd-agent`)
	h.until("rc run --no-wait --select shares=none -- true")
	job := h.wait(h.submit("--gpus 1", `[ $RC_MEMORY -gt 0 ] && load spike 60`))
	if job.State != "succeeded" || job.Used == nil || job.Used.PeakHostBytes < 55*mib || job.Used.PeakHostBytes > 70*mib {
		t.Errorf("%s, used %+v", job.Message, job.Used)
	}
}

func TestAJobFromBeforeAnUpgradeGetsItsShare(t *testing.T) {
	h := useHost(t)
	h.boundMemory()
	const swap = "cd /root; mv /usr/local/bin/rcd .; mv other-rcd /usr/local/bin/rcd; mv rcd other-rcd; systemctl restart rcd-agent"
	h.run(swap)
	upgrade := sync.OnceFunc(func() { h.run(swap) })
	defer upgrade()
	old := h.submit("-d box:gpu0", "for i in $(seq 20); do load memory 8 & done; wait")
	h.until("[ $(rc logs " + old + " | grep -c filled) = 20 ]")
	upgrade()
	large := h.fill("-d box:gpu1,box:gpu2", 100)
	h.wantVictim(old, "56 MiB")
	h.wantRunning(large)
}

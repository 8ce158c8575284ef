package vm

import (
	"strings"
	"testing"
)

// saver is a job that needs some seconds and a network share to save its work at SIGTERM, and then
// exits with 0. Its next attempt succeeds at once.
const saver = `if [ -e $RC_JOB_ID ]; then echo resumed; exit; fi
	trap 'trap "" TERM; sleep 8; { cat /run/share 2>/dev/null || echo no share; } >$RC_JOB_ID; exit 0' TERM
	echo running; sleep 1000 & wait`

// mountShare starts a unit that stands for a network file system. When it stops, it records in
// /root/ps what the leader knows.
func (h *host) mountShare() {
	h.run(`rm -f /root/ps; cat >/run/systemd/system/share.service <<'END'
[Unit]
After=rcd-serve.service
Before=remote-fs.target
Wants=remote-fs.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/bash -c 'echo on the share >/run/share'
ExecStop=/bin/bash -c 'rm /run/share; . /root/client.env; rc ps >/root/ps'
END
		systemctl daemon-reload; systemctl start share`)
}

// dropIn adds lines to the section [Service] of a unit, until the next boot.
func (h *host) dropIn(unit, lines string) {
	dir := "/run/systemd/system/" + unit + ".service.d"
	h.run("mkdir -p " + dir + "; echo " + quote("[Service]\n"+lines) + " >" + dir + "/test.conf; systemctl daemon-reload")
}

func (h *host) reboot() {
	h.t.Helper()
	if err := h.machine.Reboot("systemctl reboot"); err != nil {
		h.t.Fatal(err)
	}
	h.until("systemctl is-active rcd-agent; rc devices")
}

// startSavers starts a saver without retries and one with them.
func (h *host) startSavers() (once, retried string) {
	h.configure("kill_grace: 60s")
	h.mountShare()
	once, retried = h.submit("-d box:gpu0", saver), h.submit("-d box:gpu1 --retries 1", saver)
	h.awaitOutput(once, "running")
	h.awaitOutput(retried, "running")
	return once, retried
}

// wantShutDown checks the jobs of startSavers after a reboot, and that all devices are available again.
func (h *host) wantShutDown(once, retried, saved string) {
	h.t.Helper()
	if job := h.wait(once); job.State != "killed" || job.Origin != "host" || job.ExitCode == nil || *job.ExitCode != 0 {
		h.t.Errorf("the job without retries: %+v", job)
	}
	if r := h.try("rc wait " + once); r.Code == 0 {
		h.t.Errorf("rc wait reports a success: %s", r.Output)
	}
	if job, out := h.wait(retried), h.stdout("rc logs "+retried); job.State != "succeeded" || !strings.HasSuffix(out, "resumed") {
		h.t.Errorf("the job with a retry ended with %q and printed %q", job.Message, out)
	}
	if got := h.run("cat /home/rc-job/" + once); got != saved {
		h.t.Errorf("the job saved %q, want %q", got, saved)
	}
	h.awaitReady()
}

func TestARebootStopsJobsAndReportsThemWhileTheSharesExist(t *testing.T) {
	h := useHost(t)
	once, retried := h.startSavers()
	h.dropIn("rcd-agent", "TimeoutStopSec=4") // less than the jobs need
	warned := h.submit("-d box:gpu2 --max-runtime 1h --grace-signal=USR1@5m",
		`trap 'cp /run/share warned; exit 0' USR1; echo running; while sleep 1 & wait; do :; done`)
	h.awaitOutput(warned, "running")
	queued := h.submit("-d box:gpu2", "test ! -e /run/share")
	h.reboot()

	ps := h.run("cat /root/ps")
	if strings.Contains(ps, once+" ") || strings.Count(ps, "queued") != 2 {
		t.Errorf("before the host was down, the leader listed:\n%s\nwant only %s and %s, both queued", ps, retried, queued)
	}
	if job := h.wait(queued); job.State != "succeeded" {
		t.Errorf("the queued job ended with %q", job.Message)
	}
	if job := h.wait(warned); job.State != "killed" || job.Origin != "host" || h.run("cat /home/rc-job/warned") != "on the share" {
		t.Errorf("the job with a grace signal: %+v", job)
	}
	h.wantShutDown(once, retried, "on the share")
}

func TestARebootWithoutAnAgentStopsJobsWhileTheSharesExist(t *testing.T) {
	h := useHost(t)
	once, retried := h.startSavers()
	h.run("systemctl stop rcd-agent")
	h.reboot()
	h.wantShutDown(once, retried, "on the share")
}

func TestAJobThatOnlyTheLastSIGTERMOfARebootReachesIsRetried(t *testing.T) {
	h := useHost(t)
	once, retried := h.startSavers()
	h.dropIn("rcd-jobs", "ExecStop=") // as in the unit of an earlier release
	h.run("systemctl stop rcd-agent")
	h.reboot()
	h.wantShutDown(once, retried, "no share")
}

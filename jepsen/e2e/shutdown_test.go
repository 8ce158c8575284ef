package e2e

import (
	"os"
	"syscall"
	"testing"
)

// shuttingDown makes the programs of a host find a systemd that has begun a reboot.
const shuttingDown = `mount -t tmpfs tmpfs /run && mkdir -p /run/systemd/system
	printf '#!/bin/sh\necho 7 final.target start waiting\n' >/run/systemctl
	chmod 755 /run/systemctl && mount --bind /run/systemctl /usr/bin/systemctl`

func TestAJobContinuesElsewhereAfterTheShutdownOfItsHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 3})
	if _, err := os.Stat("/usr/bin/systemctl"); err != nil || !c.Separate() {
		t.Skip("only root can replace the systemctl of one host: run the tests as root")
	}
	const script = `[ -e out ] && { echo $(wc -c <out) $(cat rest); exit; }
		trap 'head -c 30000000 /dev/urandom >out; echo saved >rest; exit 0' TERM USR1
		echo running; while sleep 1 & wait; do :; done`
	start := func(option string) string {
		id := c.submit("run", "-n", "--detach", "--gpus", "1", "--max-runtime", "1h", "--results", "out", option, "--", "sh", "-c", script)
		c.waitPrinted("running", "logs", id)
		return id
	}
	returning, plain := []string{start("--preemptible"), start("--requeue")}, start("--retries=0")
	c.AddHost("far", 3)
	c.onHost(c.Agent, shuttingDown)
	c.Agent.End(syscall.SIGTERM)
	for _, id := range returning {
		c.waitPrinted("30000000 saved", "logs", id)
	}
	c.waitJob(plain, "killed")
	c.wantOutput("30000000 saved\n", "again", plain, "--resume")
}

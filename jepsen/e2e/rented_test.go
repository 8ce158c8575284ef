package e2e

import (
	"strings"
	"testing"
)

// dockerCapabilities are those of root in a default container.
const dockerCapabilities = "-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_bind_service,+net_raw,+sys_chroot,+mknod,+audit_write,+setfcap"

// twoRanks starts its second rank as Lightning does.
const twoRanks = `import os, signal, subprocess, sys, time
rank = os.environ.get("LOCAL_RANK", "0")
def save(*_):
    os.write(1, f"saved {rank}\n".encode())
    if rank == "0": os.wait()
    os._exit(0)
signal.signal(signal.SIGUSR1, save)
if rank == "0": peer = subprocess.Popen(sys.orig_argv, env=dict(os.environ, LOCAL_RANK="1"))
else: print("running")
time.sleep(600)`

func TestRootInADefaultContainerSeesTheProcessesOfJobs(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.Agent.argv = append([]string{"setpriv", "--bounding-set", dockerCapabilities}, c.Agent.argv...)
	c.reconfigure(c.Agent, "per-user", "per-user") // restarts it
	const python = "/usr/bin/python3"
	c.MustRC(strings.Fields("service set files -- " + python + " -m http.server --bind 127.0.0.1 {port}")...)
	c.MustRC("service", "stop", "files")
	c.desk(t).rc(137, "out of memory", "run", "-n", "--mem", "64M", "--", python, "-c", "import time; x = b'x' * 200_000_000; time.sleep(40)")
	id := c.submit("run", "-n", "--detach", "--requeue", "--max-runtime", "1h", "--grace-signal=USR1@30s", "--", python, "-c", twoRanks)
	c.waitPrinted("running", "logs", id)
	c.MustRC("requeue", id)
	c.waitPrinted("saved 1", "logs", id)
}

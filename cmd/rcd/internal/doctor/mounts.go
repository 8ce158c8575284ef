package doctor

import (
	"context"
	"fmt"
	"os"

	"rcd/agent"
	"rcd/agent/probe"
)

func (h *host) mounts(context.Context) Line {
	line := mountsLine(agent.TryMount(), os.Getuid())
	if line.Status == Warning && !probe.SeesHostPIDs() {
		line.Fix = "in a rented container, set mirror: false in .rc.yaml and use no volumes; otherwise " + line.Fix
	}
	return line
}

func mountsLine(refusal error, uid int) Line {
	if refusal == nil {
		return ok("jobs can mount volumes and their project's path")
	}
	fix := "use Linux 5.2 or later, and give the agent CAP_SYS_ADMIN; in a container, its security profile must also allow mount"
	if uid != 0 {
		fix = "use Linux 5.2 or later, and run the agent as root or allow user namespaces; on Ubuntu: sysctl kernel.apparmor_restrict_unprivileged_userns=0"
	}
	text := fmt.Sprintf("if the agent runs as user %d, jobs with volumes fail, and --mirror jobs run at another path, where they can lose files such as MLflow artifacts: %v", uid, refusal)
	return Line{Status: Warning, Text: text, Fix: fix}
}

package doctor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"

	"golang.org/x/sys/unix"

	"rcd/agent"
	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/agent/state"
	"rcd/agent/systemd"
)

func (h *host) homes(ctx context.Context) Line {
	accounts, err := h.config.Accounts()
	if err != nil {
		return Line{Status: Skipped, Text: "the job user is unknown"}
	}
	as := accounts[config.RunAsPerUser]
	if !as.PerUser {
		return ok("not needed: the agent creates no accounts")
	}
	base, err := agent.TryHome(ctx)
	if err != nil {
		return Line{
			Status: Error, Text: fmt.Sprintf("the host refuses the jobs of new users, because it cannot create a home directory in %s: %v", base, err),
			Fix: "let root write there, set run_as: submitter to use people's own accounts, or choose a local directory for all new accounts: useradd -D -b " + agent.LocalHomes,
		}
	}
	if errors.Is(as.Access(unix.X_OK, base), fs.ErrPermission) {
		return Line{Status: Warning, Text: "jobs cannot enter their home directories in " + base, Fix: "chmod o+x " + base}
	}
	return ok("new accounts get a home directory in %s", base)
}

func (h *host) memlock(context.Context) Line {
	if cards, _ := filepath.Glob(filepath.Join(h.root, "dev/infiniband/uverbs*")); len(cards) == 0 {
		return ok("not needed: the host has no InfiniBand or RoCE device")
	}
	limit, source, err := h.memlockOfJobs()
	var info unix.Sysinfo_t
	if err := errors.Join(err, unix.Sysinfo(&info)); err != nil {
		return Line{Status: Skipped, Text: "cannot read the memlock limit for jobs: " + err.Error()}
	}
	return memlockLine(limit, uint64(info.Totalram)*uint64(info.Unit), source)
}

// memlockLine judges a limit on a host with some bytes of memory. NCCL and MPI advise no limit, but some
// sites keep a part of the memory for the system.
func memlockLine(limit, memory uint64, source string) Line {
	if limit >= memory/2 {
		return ok("jobs can lock enough memory for InfiniBand")
	}
	return Line{
		Status: Warning, Text: fmt.Sprintf("NCCL and MPI may fail over InfiniBand or RoCE: jobs can lock only %d KiB, the limit of %s", limit>>10, source),
		Fix: "set LimitMEMLOCK=infinity in " + agentUnit + ", or ulimit -l unlimited in the agent's shell, then restart the agent",
	}
}

const agentUnit = "rcd-agent.service"

// memlockOfJobs returns the soft limit that jobs inherit from the agent, in bytes, and whose it is.
func (h *host) memlockOfJobs() (limit uint64, source string, err error) {
	if id, alive := proc.ReadPIDFile(filepath.Join(h.config.DataDir, state.PIDFile)); alive {
		limit, err = memlockOf(id.PID)
		return limit, "the running agent", err
	}
	if limit, installed := systemd.LockedMemory(agentUnit); installed {
		return limit, agentUnit, nil
	}
	return h.ownMemlock.Cur, "an agent that starts from this shell", nil
}

var lockedMemory = regexp.MustCompile(`(?m)^Max locked memory +(\S+)`)

// memlockOf reads /proc, which unlike prlimit(2) needs no privilege.
func memlockOf(pid int) (uint64, error) {
	path := fmt.Sprintf("/proc/%d/limits", pid)
	text, err := os.ReadFile(path)
	switch match := lockedMemory.FindSubmatch(text); {
	case err != nil:
		return 0, err
	case match == nil:
		return 0, fmt.Errorf("%s has no limit of locked memory", path)
	case string(match[1]) == "unlimited":
		return unix.RLIM_INFINITY, nil
	default:
		return strconv.ParseUint(string(match[1]), 10, 64)
	}
}

package proc

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// ErrNoHandler means that no process of a job handles a signal.
var ErrNoHandler = errors.New("no process handles the signal")

// A forked process that still handles a signal after forkTime counts as one with its own handler. A fork and
// an exec take about a millisecond.
const (
	forkTime  = 200 * time.Millisecond
	forkPause = 5 * time.Millisecond
)

// Warn sends sig to the topmost processes that handle it, and to no process that it would end. It
// considers root, the other members of its session, and their descendants, as far as they are in
// members. So it omits daemons. It returns the processes that have received the signal. If there is
// none, the error is ErrNoHandler or that of the attempts.
func Warn(root ID, members []Process, sig unix.Signal) (warned []Process, err error) {
	chosen := settledRecipients(root, members, sig)
	for _, n := range chosen {
		if failure := Signal(n.ID, sig); failure == nil {
			warned = append(warned, n.Process)
		} else if !errors.Is(failure, ErrGone) {
			err = errors.Join(err, failure)
		}
	}
	switch {
	case len(warned) > 0:
		return warned, nil
	case err != nil:
		return nil, err
	}
	return nil, ErrNoHandler
}

// settledRecipients waits while a recipient may have only inherited its handler. The signal would end that process
// after its exec.
func settledRecipients(root ID, members []Process, sig unix.Signal) []*node {
	for began := time.Now(); ; time.Sleep(forkPause) {
		last := time.Since(began) > forkTime
		if chosen := recipients(readFamily(root, members), sig); last || !slices.ContainsFunc(chosen, (*node).wasForked) {
			return chosen
		}
	}
}

// signalSet is a set of signals as in /proc/PID/status.
type signalSet uint64

func setOf(signals ...unix.Signal) (s signalSet) {
	for _, sig := range signals {
		s |= 1 << (sig - 1)
	}
	return s
}

func (s signalSet) has(signals ...unix.Signal) bool { return s&setOf(signals...) == setOf(signals...) }

// blanket reports whether the set has signals that no program chooses one by one. It then does not
// show which signals the program expects.
func (s signalSet) blanket() bool { return s.has(unix.SIGVTALRM, unix.SIGXCPU, unix.SIGSYS) }

// A node is a process in the tree of a job.
type node struct {
	Process
	caught, blocked, ignored signalSet
	program                  string // see programOf
	children                 []*node
}

var (
	shells = []string{"sh", "bash", "dash", "ash", "ksh", "mksh", "zsh"}
	// launchers catch signals only to stop their commands, or to forward them to processes that may
	// have no handler.
	launchers = []string{
		"torchrun", "torch.distributed.run", "torch.distributed.launch", "accelerate", "deepspeed", "deepspeed.launcher.launch",
		"mpirun", "mpiexec", "mpiexec.hydra", "hydra_pmi_proxy", "orterun", "prterun",
		"timeout", "sudo", "su", "runuser", "script", "uv", "pixi", "docker-init", "podman-init", "catatonit", "tini", "dumb-init",
		"rc", // a command of rc exec gets a stop from its own shim, and a kill would take its grace time
	}
	// launcherVariables identify a launcher with another name: it sets one of them for its children.
	launcherVariables = []string{"TORCHELASTIC_RUN_ID", "OMPI_COMM_WORLD_RANK", "PMI_RANK"}
)

// A role is what a process does with a signal.
type role int

const (
	roleNone    role = iota // it would end, or ignores the signal
	roleWrapper             // a launcher, or a shell without a trap
	roleTrap                // a shell with a trap
	roleHandler
	roleUnknown // it catches all signals, as each Go program does, or waits in sigwait
)

// recipients returns the processes that get a warning.
func recipients(roots []*node, sig unix.Signal) []*node {
	var chosen, lastResort []*node
	handled := false
	var visit func(n *node, command bool) // command: only wrappers and traps are above n
	visit = func(n *node, command bool) {
		below := n.children
		switch n.role(sig) {
		case roleWrapper:
		case roleNone:
			command = false
		case roleTrap:
			// A shell runs its trap only after the command in the foreground has exited. Commands in
			// the background, for which it ignores SIGQUIT, are left to the trap.
			chosen = append(chosen, n)
			below = slices.DeleteFunc(slices.Clone(below), func(c *node) bool { return c.inBackgroundOf(n) })
		case roleHandler:
			chosen, handled = append(chosen, n), true
			below = slices.DeleteFunc(slices.Clone(below), func(c *node) bool { return !c.isPeerOf(n) })
		case roleUnknown:
			if n.caught.has(sig) && (sig == unix.SIGUSR1 || sig == unix.SIGUSR2) {
				chosen = append(chosen, n) // Go discards these if the program does not expect them
			} else if command {
				lastResort = append(lastResort, n)
			}
			command = false
		}
		for _, child := range below {
			visit(child, command)
		}
	}
	for _, n := range roots {
		visit(n, true)
	}
	if handled {
		return chosen
	}
	return append(chosen, lastResort...)
}

func (n *node) role(sig unix.Signal) role {
	switch {
	case slices.Contains(shells, n.program):
		if n.traps(sig) {
			return roleTrap
		}
		return roleWrapper
	case n.isLauncher():
		return roleWrapper
	case n.caught.has(sig) && n.caught.blanket():
		return roleUnknown
	case sig == unix.SIGTERM && n.isDataLoaderWorker():
		return roleNone
	case n.caught.has(sig):
		return roleHandler
	case n.blocked.has(sig) && !n.blocked.blanket(): // for signalfd, or sigwait in another thread
		return roleHandler
	case len(n.children) == 0 && strings.Contains(n.waitsIn(), "sigtimedwait"):
		return roleUnknown // the kernel hides the signals for which it waits
	}
	return roleNone
}

// traps reports whether a shell has a trap for sig. Shells catch SIGINT and SIGHUP without one, and
// bash catches all signals if it is interactive or has a trap for EXIT, only to exit. Then the text of
// the script decides.
func (n *node) traps(sig unix.Signal) bool {
	if !n.caught.has(sig) {
		return false
	}
	zshHangup := sig == unix.SIGHUP && n.program == "zsh"
	ownUse := n.caught.blanket() || sig == unix.SIGINT || zshHangup
	return !ownUse || namesTrap(n.script(), sig)
}

// namesTrap reports whether a script has a command trap with an action for sig.
func namesTrap(script string, sig unix.Signal) bool {
	const action = `(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s'"\\;-])(?:'[^']*'|"(?:[^"\\]|\\.)*"|\\.|[^\s'"\\;])*`
	name := strings.TrimPrefix(unix.SignalName(sig), "SIG")
	pattern := fmt.Sprintf(`(?ms)^(?:[^#\n]*[\s;&|({])?trap[ \t]+(?:--[ \t]+)?%s(?:[ \t]+\w+)*[ \t]+['"]?(?i:(?:SIG)?%s|%d)\b`, action, name, int(sig))
	return regexp.MustCompile(pattern).MatchString(script)
}

// script returns the arguments of a shell, one on each line, and the script that it has open.
func (n *node) script() string {
	args, _ := CommandLine(n.PID)
	text := strings.ReplaceAll(string(args), "\x00", "\n")
	for _, fd := range []string{"255", "10", "11"} { // of bash, dash and zsh
		link := n.path("fd/" + fd)
		var content []byte
		if Respond(link, memoryTimeout, nil, func() (err error) { content, err = Inspect(link, readRegular); return err }) == nil {
			text += "\n" + string(content)
		}
	}
	return text
}

// scriptLimit limits the part of a script that is searched, in bytes.
const scriptLimit = 256 << 10

// readRegular returns the start of a regular file. It opens no device or pipe, because the job chooses
// the file and the caller can be root.
func readRegular(name string) ([]byte, error) {
	place, err := os.OpenFile(name, unix.O_PATH, 0)
	if err != nil {
		return nil, err
	}
	defer func() { _ = place.Close() }()
	info, err := place.Stat()
	if err != nil || !info.Mode().IsRegular() || info.Size() == 0 {
		return nil, err
	}
	file, err := os.Open(fmt.Sprint("/proc/self/fd/", place.Fd()))
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return io.ReadAll(io.LimitReader(file, min(info.Size(), scriptLimit)))
}

// inBackgroundOf reports whether a shell has started the process with &.
func (n *node) inBackgroundOf(shell *node) bool {
	// A shell that ignores SIGINT was itself started like that, and all its commands inherit it.
	return n.ignored.has(unix.SIGQUIT) && !shell.ignored.has(unix.SIGINT) && (n.ignored.has(unix.SIGINT) || !slices.Contains(shells, n.program))
}

func (n *node) isLauncher() bool {
	if slices.Contains(launchers, n.program) {
		return true
	}
	return slices.ContainsFunc(n.children, func(child *node) bool {
		return slices.ContainsFunc(launcherVariables, func(name string) bool { return child.variable(name) != "" && n.variable(name) == "" })
	})
}

// isPeerOf reports whether the process is another rank that its parent has started, as in PyTorch
// Lightning. All ranks must take part in a checkpoint.
func (n *node) isPeerOf(parent *node) bool {
	rank := n.variable("LOCAL_RANK")
	return rank != "" && rank != "0" && rank != parent.variable("LOCAL_RANK")
}

// flagForked is PF_FORKNOEXEC of the kernel.
const flagForked = 0x40

// wasForked reports whether the process still had the program of its parent when it was listed.
func (n *node) wasForked() bool { return n.flags&flagForked != 0 }

// isDataLoaderWorker reports whether the process has the handlers that PyTorch installs in the workers
// of a DataLoader. That for SIGTERM exits. Other handlers of crashes also catch SIGILL or SIGABRT, and
// a forked worker inherits them.
func (n *node) isDataLoaderWorker() bool {
	onlyThese := !n.caught.has(unix.SIGILL) && !n.caught.has(unix.SIGABRT)
	return n.caught.has(unix.SIGBUS, unix.SIGSEGV, unix.SIGFPE, unix.SIGTERM) && (onlyThese || n.wasForked() || n.Command == "pt_data_worker")
}

func (n *node) path(name string) string { return "/proc/" + strconv.Itoa(n.PID) + "/" + name }

// file returns a file of the process in /proc, or "".
func (n *node) file(name string) string {
	text, _ := os.ReadFile(n.path(name))
	return string(text)
}

// waitsIn returns the function of the kernel in which the process sleeps.
func (n *node) waitsIn() string {
	name, _ := Inspect(n.path("wchan"), func(string) (string, error) {
		if name := n.file("wchan"); name != "0" {
			return name, nil
		}
		return "", os.ErrPermission // or it does not sleep
	})
	return name
}

// variable returns a value of the environment with which the process was started, or "".
func (n *node) variable(name string) string {
	env, _ := environ(n.PID)
	return valueOf(env, name)
}

// readFamily returns the trees of root and of the orphans in its session.
func readFamily(root ID, members []Process) (roots []*node) {
	nodes := make(map[int]*node, len(members))
	for _, p := range members {
		n := &node{Process: p}
		n.caught, n.blocked, n.ignored = parseSignalSets(n.file("status"))
		args, _ := CommandLine(p.PID)
		n.program = programOf(string(args))
		nodes[p.PID] = n
	}
	session := root.PID
	if n := nodes[root.PID]; n != nil {
		session = n.Session
	}
	for _, p := range members {
		if parent := nodes[p.Parent]; parent != nil && p.ID != root && p.Parent != p.PID {
			parent.children = append(parent.children, nodes[p.PID])
		} else if p.ID == root || p.Session == session {
			roots = append(roots, nodes[p.PID])
		}
	}
	return roots
}

// parseSignalSets parses /proc/PID/status. A set that is missing is empty.
func parseSignalSets(status string) (caught, blocked, ignored signalSet) {
	sets := map[string]*signalSet{"SigCgt": &caught, "SigBlk": &blocked, "SigIgn": &ignored}
	for line := range strings.Lines(status) {
		name, value, _ := strings.Cut(line, ":")
		if set := sets[name]; set != nil {
			if bits, err := strconv.ParseUint(strings.TrimSpace(value), 16, 64); err == nil {
				*set = signalSet(bits)
			}
		}
	}
	return caught, blocked, ignored
}

// programOf returns the name of the program in a command line of /proc, and for Python that of its
// script or module. The short name of the kernel would be that of the script for a shell, too.
func programOf(commandLine string) string {
	args := strings.Split(commandLine, "\x00")
	name := strings.TrimPrefix(path.Base(args[0]), "-") // of a login shell
	if strings.HasPrefix(name, "python") {
		if i := slices.IndexFunc(args[1:], func(arg string) bool { return !strings.HasPrefix(arg, "-") }); i >= 0 {
			return path.Base(args[1+i])
		}
	}
	return name
}

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/job"
	"rcd/cmd/rc/internal/ssh"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

type sshCmd struct {
	Hold string        `arg:"" optional:"" help:"Your running job or hold (GPU reservation), given by full ID or device (HOST:NAME)."`
	TTL  time.Duration `name:"ttl" placeholder:"D" help:"Reserve a GPU for the SSH session for up to this long, e.g. 4h."`
	placementFlags
	Reason  string        `placeholder:"TEXT" help:"Reason for the --ttl reservation, shown to other users (default: ssh)."`
	As      string        `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	Timeout time.Duration `placeholder:"D" help:"Fail if the device does not become free within this duration."`
	NoWait  bool          `help:"Fail immediately if the device is not free."`
	TTY     bool          `short:"t" help:"Allocate a pseudo-terminal for the command."`
	Config  bool          `help:"Configure ssh, scp, rsync and editors to reach your holds and jobs as rc-ID."`
	// Match and Connect are for the configuration that --config writes, Prepare for that of earlier builds.
	Match   string   `hidden:"" placeholder:"HOST" help:"Write the SSH login files for HOST, or fail if rc does not manage it."`
	Prepare string   `hidden:"" placeholder:"HOST" help:"Write the SSH login files for HOST."`
	Connect string   `hidden:"" placeholder:"HOST" help:"Connect stdin and stdout to the SSH server."`
	Command []string `arg:"" optional:"" passthrough:"" help:"Command to run in the remote shell, after --."`
}

func (v *sshCmd) Run(a *app) error {
	refuse := func(text string) error { return &failure.Usage{Text: text} }
	files, err := ssh.NewFiles(a.env)
	if err != nil {
		return err
	}
	files.Upgrade()
	words, err := a.program(v.Command)
	switch {
	case err != nil:
		return err
	case v.Config:
		return v.configure(a, files)
	case v.Prepare != "":
		return v.prepare(a, files, v.Prepare)
	case v.Match != "":
		if !files.Claims(a.ctx, v.Match, a.conf) {
			return failure.Exit(1) // ssh treats it like any other host
		}
		_ = v.prepare(a, files, v.Match) // ssh runs connect next, which reports an error
		return nil
	case v.Connect != "":
		return v.connect(a, files)
	case v.TTL != 0:
		return v.reserve(a, words)
	case v.Select != "" || v.GPUs != 0 || v.Count > 0 || v.VRAM > 0 || v.Mem > 0 || v.CPUs > 0:
		return refuse("to reserve a device for the session, add --ttl, e.g. --ttl 4h")
	}
	name := human.FirstOf(v.Hold, a.env(holdIDEnv)) // of rc hold --session
	if name == "" {
		return refuse("name a hold, a job or a device; to reserve a GPU for the session, use --ttl 4h")
	}
	return v.open(a, files, name, words)
}

// open replaces rc by ssh.
func (v *sshCmd) open(a *app, files *ssh.Files, name string, words []string) error {
	program, err := exec.LookPath("ssh")
	if err != nil {
		return errors.New("ssh was not found on this machine; install the OpenSSH client")
	}
	r, err := sessionFlags{}.runner(a, v.As, "", v.Timeout)
	if err != nil {
		return err
	}
	in, err := r.RunningHold(name, v.NoWait)
	if err != nil {
		return err
	}
	if in.Image != "" && len(words) == 0 && term.IsTerminal(int(os.Stdin.Fd())) {
		r.Client.Close()
		a.say(suggest.Text("the shell runs in a container of " + in.Image).
			With(suggest.RC("For one on the host", "ssh", "-t", in.ID, "--", "bash")))
		return (&execCmd{Hold: in.ID, jobFlags: jobFlags{TTY: true, As: v.As}}).Run(a)
	}
	server, err := r.Client.Forward(in, r.Submitter).SSHServer(a.ctx)
	if err != nil {
		return err
	}
	host := ssh.Host(a.conf.Config, name)
	if err := files.Remember(host, server); err != nil {
		return err
	}
	if in.Image != "" {
		a.say(suggest.Text("the session is on the host, outside of the container").
			With(suggest.RC("For one inside", "exec", "--tty", in.ID)))
	}
	argv := []string{"ssh", "-l", server.User}
	as := ""
	if v.As != "" {
		as = "--as " + textfmt.ShellWord(v.As)
	}
	for _, o := range files.Options(as) {
		argv = append(argv, "-o", o)
	}
	argv = append(argv, ssh.SendPlace(r.Complete(client.SubmitOptions{}))...)
	if v.TTY {
		argv = append(argv, "-t")
	}
	if argv = append(argv, host); len(words) > 0 {
		argv = append(append(argv, "--"), words...)
	}
	r.Client.Close()
	return a.replaceProcess(program, argv)
}

// reserve takes a hold, and runs rc ssh during it.
func (v *sshCmd) reserve(a *app, words []string) error {
	self, err := os.Executable()
	if err != nil {
		return err
	}
	command := []string{self}
	if a.conf.From.Context == "--context" {
		command = append(command, "--context", a.conf.Context)
	}
	command = append(command, "ssh")
	if v.As != "" {
		command = append(command, "--as", v.As)
	}
	if v.TTY {
		command = append(command, "-t")
	}
	a.command = words
	return (&holdCmd{
		Device: v.Hold, placementFlags: v.placementFlags, TTL: v.TTL, Reason: human.FirstOf(v.Reason, "ssh"), As: v.As,
		Timeout: v.Timeout, NoWait: v.NoWait, Command: command, ssh: true,
		sessionFlags: sessionFlags{Session: true, SessionTimeout: job.MaxSession},
	}).Run(a)
}

// exitSSH is the exit code of ssh after an error of its own, such as a lost connection.
const exitSSH = 255

// prepare writes the files that ssh reads before it connects.
func (v *sshCmd) prepare(a *app, files *ssh.Files, host string) error {
	r, in, err := v.find(a, host)
	if err != nil {
		return failure.Exit(failure.CodeOf(err)) // ssh runs connect next, which reports it
	}
	defer r.Client.Close()
	server, err := r.Client.Forward(in, r.Submitter).SSHServer(a.ctx)
	if err == nil {
		err = files.Remember(host, server)
	}
	if err != nil {
		return failure.Exit(failure.CodeOf(err))
	}
	return nil
}

// connect connects stdin and stdout with the SSH server.
func (v *sshCmd) connect(a *app, files *ssh.Files) error {
	key, err := files.Key()
	if err != nil {
		return err
	}
	r, in, err := v.find(a, v.Connect)
	if err != nil {
		return err
	}
	defer r.Client.Close()
	f := r.Client.Forward(in, r.Submitter)
	defer f.Close()
	remote, err := f.DialSSH(a.ctx, key, func(server wire.SSHServer) error { return files.Remember(v.Connect, server) })
	if err != nil {
		return err
	}
	defer remote.Close()
	if in.Kind == describe.KindHold && in.SessionSeconds > 0 { // of rc ssh --ttl
		r.Job, r.Session = in, time.Duration(in.SessionSeconds)*time.Second
		defer r.KeepSession()()
	}
	stop := context.AfterFunc(a.ctx, func() { remote.Close() }) // ssh sends SIGHUP at its end
	defer stop()
	go func() {
		_, _ = io.Copy(remote, os.Stdin) // ends with rc at the latest
		_ = remote.CloseWrite()
	}()
	if _, err := io.Copy(os.Stdout, remote); err != nil && !a.interrupted() {
		if end, _ := r.Client.WaitTerminal(a.ctx, in.ID, endOfHold); end != nil {
			return fmt.Errorf("%s has ended%s", r.Target, describe.HowEnded(end))
		}
		return err
	}
	return nil
}

// endOfHold limits the wait for the end of a hold after the end of its processes.
const endOfHold = 2 * time.Second

// configure is rc ssh --config.
func (v *sshCmd) configure(a *app, files *ssh.Files) error {
	path, added, err := files.Configure()
	if manual, ok := errors.AsType[*ssh.NotIncludedError](err); ok {
		a.logf("%v; add this line at the top of that file:", manual)
		return a.done("%s", manual.Line)
	}
	if err != nil {
		return err
	}
	change := "which " + path + " includes"
	if added {
		change = "and included it in " + path
	}
	a.logf("wrote %s, %s", files.Path("config"), change)
	if a.conf.From.Controllers == "RC_CONTROLLER" {
		a.logf("ssh needs RC_CONTROLLER to find the cluster, so set it where ssh or your editor starts, or use rc login")
	}
	return a.done("hosts for ssh: %s, %s", ssh.Host(a.conf.Config, "ID"), ssh.Host(a.conf.Config, "HOST:DEVICE"))
}

// find returns the hold or job for a host name of ssh, and waits until it runs. Its client prints no
// notices, because the terminal belongs to the session.
func (v *sshCmd) find(a *app, host string) (*runner, *wire.Job, error) {
	name, ok := strings.CutPrefix(host, ssh.HostPrefix)
	if !ok {
		return nil, nil, &failure.Usage{Text: fmt.Sprintf("%q is not a host of rc ssh; use %sID", host, ssh.HostPrefix)}
	}
	if context, rest, ok := strings.Cut(name, ssh.HostContext); ok {
		a.conf, name = config.Load(context, a.env, a.stderr), rest
	}
	c, err := a.conf.NewClient(client.Options{})
	if err != nil {
		return nil, nil, err
	}
	if _, isJob := model.ParseJobID(name); !isJob {
		if name, err = ssh.FindDevice(a.ctx, c, name); err != nil {
			return nil, nil, err
		}
		if name == "" {
			return nil, nil, failure.NotFound(fmt.Sprintf("no hold, job or device for the host %s; use rc-ID or rc-HOST.DEVICE, or run ssh again if it is a host of your own", host),
				steps.ListJobs)
		}
	}
	r := a.runner(c, v.As)
	r.ForSSH = true
	in, err := r.RunningHold(name, false)
	return r, in, err
}

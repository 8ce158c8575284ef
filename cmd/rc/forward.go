package main

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/alecthomas/kong"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/forward"
	"rcd/model"
)

type forwardCmd struct {
	Hold  string        `arg:"" name:"target" help:"Service name, or your running job or GPU reservation, given by full ID or device (HOST:NAME)."`
	Ports []portForward `arg:"" optional:"" name:"port" help:"Remote port, or LOCAL:PORT to choose the local port. For a service, give only the local port (default: any free port)."`
	As    string        `placeholder:"NAME" help:"Act as this submitter (overrides RC_SUBMITTER)."`
	format
}

// portAccess is how to use a port of a hold or job.
type portAccess struct {
	Address string `json:"address"`
	Port    uint16 `json:"port"` // of the program
}

// portForward is an argument PORT or LOCAL:PORT.
type portForward struct{ local, remote uint16 } // local is 0 if it is not given

// Decode reads the argument.
func (p *portForward) Decode(ctx *kong.DecodeContext) error {
	word, _ := ctx.Scan.Pop().Value.(string)
	local, remote, both := strings.Cut(word, ":")
	if !both {
		remote = word
	}
	valid := func(text string, port *uint16) bool {
		n, err := strconv.ParseUint(text, 10, 16)
		*port = uint16(n)
		return err == nil && n > 0
	}
	if !valid(remote, &p.remote) || both && !valid(local, &p.local) {
		return fmt.Errorf("%q is not a port; use a number from 1 to 65535, or LOCAL:PORT", word)
	}
	return nil
}

// listen opens the port on this machine.
func (p portForward) listen() (net.Listener, error) {
	l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.1:%d", cmp.Or(p.local, p.remote)))
	if p.local == 0 && portTaken(err) {
		return net.Listen("tcp", anyPort)
	}
	return l, err
}

// anyPort is the address for a free port of this machine.
const anyPort = "127.0.0.1:0"

func (v *forwardCmd) Run(a *app) error {
	if model.CheckServiceName(v.Hold) == nil {
		return v.service(a)
	}
	if len(v.Ports) == 0 {
		return &failure.Usage{Text: fmt.Sprintf("%q is not the name of a service; for a hold or job, add the port of its program, such as 8888", v.Hold)}
	}
	r, err := sessionFlags{}.runner(a, v.As, "", 0)
	if err != nil {
		return err
	}
	defer r.Client.Close()
	in, err := r.RunningHold(v.Hold, false)
	if err != nil {
		return err
	}
	f := r.Client.Forward(in, r.Submitter)
	defer f.Close()
	ports, err := f.Ports(a.ctx)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(a.ctx)
	var work sync.WaitGroup
	defer work.Wait()
	defer stop()
	for _, p := range v.Ports {
		s := &forward.Port{Forward: f, Number: p.remote, Logf: a.logf}
		l, err := p.listen()
		problem := ""
		if err == nil && !slices.Contains(ports, p.remote) {
			problem = s.Outside(ctx)
			if problem != "" && cmp.Or(p.local, p.remote) == p.remote {
				// The host may be this machine. Then the program needs the port that rc has just opened.
				l.Close()
				problem = s.Outside(ctx)
				switch {
				case p.local == 0:
					l, err = net.Listen("tcp", anyPort)
				case problem == "":
					return fmt.Errorf("%s is on this machine, where its program needs port %d; use http://127.0.0.1:%d without rc forward, or choose another LOCAL port", r.Target, p.remote, p.remote)
				default:
					l, err = p.listen()
				}
			}
			problem = cmp.Or(problem, fmt.Sprintf("nothing listens on port %d of %s yet%s", p.remote, r.Target, forward.Usable(ports)))
		}
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { l.Close() })
		out := portAccess{Address: "http://" + l.Addr().String(), Port: p.remote}
		err = v.show(a.stdout, out, out.Address, func() error {
			_, err := fmt.Fprintln(a.stdout, out.Address)
			return err
		})
		if err != nil {
			return err
		}
		s.Report(problem)
		work.Go(func() { s.Serve(ctx, l) })
	}
	a.logf("forwarding to %s on %s until it ends, or until Ctrl-C", r.Target, in.Host())
	end, err := r.Client.WaitTerminal(a.ctx, in.ID, 0)
	switch {
	case a.interrupted():
		return a.endInterrupted("stopped forwarding; " + r.Target + " continues")
	case err != nil:
		return err
	}
	a.logf("%s has ended%s", r.Target, describe.HowEnded(end))
	return nil
}

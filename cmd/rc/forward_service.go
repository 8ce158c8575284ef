package main

import (
	"context"
	"errors"
	"fmt"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/forward"
	"rcd/cmd/rc/internal/ui"
	"rcd/internal/text/suggest"
)

// serviceAccess is how to use a service through rc forward.
type serviceAccess struct {
	Address  string `json:"address"` // for a browser, once
	URL      string `json:"url"`
	Token    string `json:"token"`     // for programs
	TokenURL string `json:"token_url"` // for programs that can send no token
}

// service serves a service on this machine, until Ctrl-C or its removal.
func (v *forwardCmd) service(a *app) error {
	name, port := v.Hold, uint16(0)
	switch {
	case len(v.Ports) > 1, len(v.Ports) == 1 && v.Ports[0].local != 0:
		return failure.Misuse(suggest.Text("a service has one port, which its host chooses; give only the port on this machine").
			With(suggest.RC("For example", "forward", name, "8080")))
	case v.As != "":
		return &failure.Usage{Text: "--as does not apply to a service, because the caller is the name of your token"}
	case len(v.Ports) == 1:
		port = v.Ports[0].remote
	}
	c, err := a.client()
	if err != nil {
		return err
	}
	defer c.Close()
	known, err := forward.Callable(a.ctx, c, name)
	if err != nil {
		return err
	}
	l, err := ui.Listen(port)
	if err != nil {
		return err
	}
	transport := c.ServiceTransport(name)
	defer transport.CloseIdleConnections()
	proxy := &forward.Service{Name: name, Transport: transport, Filter: ui.DropOwnCookies, Logf: a.logf}
	gate := ui.NewServiceGate(proxy, a.reportSignIn(l))
	code, token := gate.Access()
	out := serviceAccess{Address: l.SignInURL(code), URL: l.URL(), Token: token, TokenURL: l.URL() + "/" + token}
	err = v.show(a.stdout, out, out.Address, func() error {
		_, err := fmt.Fprintf(a.stdout, "Open in a browser: %s\nFor other programs: %s with the bearer token %s\nIf they take no token: %s\n",
			out.Address, out.URL, out.Token, out.TokenURL)
		return err
	})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	a.logf("forwarding to service %s until Ctrl-C", name)
	err = proxy.Run(a.ctx, c, known, func(ctx context.Context) error { return l.Serve(ctx, gate) })
	if a.interrupted() {
		return a.endInterrupted("stopped forwarding; service " + name + " is not affected")
	}
	return err
}

package main

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/ui"
	"rcd/controller/web"
	"rcd/wire"
)

type uiCmd struct {
	Port uint16 `default:"0" placeholder:"PORT" help:"Port to listen on at 127.0.0.1; default: any free port."`
	format
}

// uiAccess is how to use rc ui.
type uiAccess struct {
	Address    string `json:"address"` // for a browser, once
	Controller string `json:"controller"`
	Token      string `json:"token"` // for programs
}

func (v *uiCmd) Run(a *app, c *client.Client) error {
	who, err := c.Whoami(a.ctx) // an invalid token is reported here and not in the browser
	if err != nil {
		return err
	}
	l, err := ui.Listen(v.Port)
	if err != nil {
		return err
	}
	door := ui.NewGate(a.dashboard(c), a.reportSignIn(l))
	code, token := door.Access()
	out := uiAccess{Address: l.SignInURL(code), Controller: l.URL(), Token: token}
	err = v.show(a.stdout, out, out.Address, func() error {
		_, err := fmt.Fprintf(a.stdout, "Open in a browser (role %s): %s\nFor other programs: RC_CONTROLLER=%s RC_TOKEN=%s\n",
			human.Clean(who.Role), out.Address, out.Controller, out.Token)
		return err
	})
	if err != nil {
		return errors.Join(err, l.Close())
	}
	if err := l.Serve(a.ctx, door); !a.interrupted() {
		return err
	}
	return a.endInterrupted("the dashboard has stopped; jobs are not affected")
}

// reportSignIn returns a function that prints the address for the next browser.
func (a *app) reportSignIn(l ui.Listener) func(code string) {
	return func(code string) { a.logf("a browser has signed in; address for another one: %s", l.SignInURL(code)) }
}

// dashboard serves the pages of the dashboard, and forwards the API to the controllers.
func (a *app) dashboard(c *client.Client) http.Handler {
	proxy := c.Proxy()
	pages := web.New(web.Config{
		Submitter: a.conf.Submitter, Logger: slog.New(slog.DiscardHandler), ServiceURL: a.cluster(c).ServiceURL,
		Connect: func(_ *http.Request, o client.Options) (*client.Client, error) { return a.conf.NewSeparateClient(o) },
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// A service must not get the rights of this port's cookie, or run at the origin of the dashboard.
		if web.IsAPI(r.URL.Path) && !strings.HasPrefix(r.URL.Path, wire.ServicePrefix) {
			proxy.ServeHTTP(w, r)
		} else {
			pages.ServeHTTP(w, r)
		}
	})
}

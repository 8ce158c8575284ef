package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"runtime"
	"sync/atomic"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/auth/login"
	"rcd/internal/auth/signin"
	"rcd/internal/net/pki"
	"rcd/model"
	"rcd/wire"
)

// signInWithin limits the wait for the person.
const signInWithin = 15 * time.Minute

// invitation parses the argument. Without one, it returns the link of the selected login.
func (v *loginCmd) invitation(a *app, path string) (pki.Invitation, error) {
	if v.Code != "" {
		return pki.ParseInvitation(v.Code)
	}
	logins, err := login.ReadFile(path)
	if err != nil {
		return pki.Invitation{}, err
	}
	v.As = cmp.Or(v.As, a.conf.Context)
	stored := logins.Contexts[v.As]
	record, err := signin.Read(signin.Path(path, stored.Token))
	if err != nil {
		return pki.Invitation{}, errors.New("expected a join code or a link; ask an administrator for it")
	}
	pin, err := pki.ParsePin(stored.CAPin)
	return pki.SignInLink(pin, login.MergeAddresses(stored.Controllers, login.SplitAddresses(stored.Controller)), record.Issuer), err
}

// signIn logs in with an account at the issuer of a link. earlier is the token of the login that it replaces, or "".
func (v *loginCmd) signIn(a *app, path string, link pki.Invitation, route loginRoute, earlier string) error {
	var pin atomic.Pointer[pki.Pin] // a link on a wiki outlives a CA
	pin.Store(&link.Pin)
	c, err := client.New(client.Options{Controllers: route.controllers, RetryTimeout: route.retryTimeout, Pin: link.Pin, PinChanged: func(now pki.Pin) { pin.Store(&now) },
		Notify: func(n client.Notice) { a.logf("%s; %s", n, loginAdvice(link)) }})
	if err != nil {
		return err
	}
	defer c.Close()
	issuer, _ := link.Issuer()
	from, err := c.Provider(a.ctx, issuer)
	if err != nil {
		return joinFailure(link, err)
	}
	tokens, err := v.askIssuer(a, from)
	if err != nil {
		return err
	}
	if earlier == "" && a.conf.Pin == *pin.Load() {
		earlier = a.conf.Token
	}
	secret, hash := client.NewSecret()
	in, err := c.SignIn(a.ctx, issuer, wire.SignInRequest{Hash: hash, IDToken: tokens.ID, AccessToken: tokens.Access, EarlierToken: earlier})
	if err != nil {
		return err
	}
	record := signin.Record{Issuer: issuer, Name: in.Name, Hash: hash, Refresh: tokens.Refresh}
	record.SetIssuer((*signin.Issuer)(from))
	if err := record.Store(signin.Path(path, secret), in.TTLSeconds); err != nil {
		return err
	}
	if tokens.Refresh == "" {
		a.logf("warning: the issuer provided no refresh token, so you must run rc login again after 12 hours")
	}
	logins, err := login.ReadFile(path) // the person may have taken minutes
	if err != nil {
		return err
	}
	v.retire(a, path, logins)
	return v.store(a, path, logins, login.Cluster{Controllers: in.Addresses, Via: route.via, Token: secret, CAPin: pin.Load().String(), Owner: in.Name}, model.RoleClient.String())
}

// retire handles the login that a sign-in replaces. It keeps a token from a join code, which may be an administrator's.
func (v *loginCmd) retire(a *app, path string, logins login.File) {
	var tokens []string
	for _, c := range logins.Contexts {
		tokens = append(tokens, c.Token)
	}
	signin.Sweep(path, tokens)
	old, exists := logins.Contexts[v.As]
	if _, err := signin.Read(signin.Path(path, old.Token)); err != nil && exists {
		name := v.As + "-earlier"
		for n := 2; logins.Contexts[name].Token != ""; n++ {
			name = fmt.Sprintf("%s-earlier%d", v.As, n)
		}
		logins.Contexts[name] = old
		a.logf("your previous login is still available: rc --context %s", name)
	}
}

func (v *loginCmd) askIssuer(a *app, from *wire.Provider) (signin.Tokens, error) {
	ctx, cancel := context.WithTimeout(a.ctx, signInWithin)
	defer cancel()
	p, err := signin.Discover(ctx, (*signin.Issuer)(from))
	if err != nil {
		return signin.Tokens{}, fmt.Errorf("%w; check your network, or ask an administrator for a join code", err)
	}
	p.Notify = func(message string) { a.logf("%s", message) }
	tokens, err := v.runFlow(ctx, a, p)
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return tokens, errors.New("the sign-in was not completed in time; repeat this command")
	case errors.Is(err, signin.ErrRefused), errors.Is(err, signin.ErrNoDeviceFlow):
		return tokens, failure.Forbidden(err.Error() + "; " + signin.Advice(err))
	}
	return tokens, err
}

func (v *loginCmd) runFlow(ctx context.Context, a *app, p *signin.Provider) (signin.Tokens, error) {
	browser := browserCommand(a.env)
	if v.Flow == "device" || (v.Flow == "auto" && browser == nil) {
		tokens, err := p.WithCode(ctx, func(address, code string) {
			a.logf("open this page on any machine, and confirm the code %s", human.Clean(code))
			_, _ = fmt.Fprintln(a.stderr, human.Clean(address))
		})
		if v.Flow == "device" || !errors.Is(err, signin.ErrNoDeviceFlow) {
			return tokens, err
		}
	}
	return p.WithBrowser(ctx, func(address string, port int) {
		if browser != nil && exec.CommandContext(context.WithoutCancel(ctx), browser[0], append(browser[1:], address)...).Start() == nil {
			a.logf("sign in on this page, which opens in your browser; or use --flow device")
		} else {
			a.logf("sign in on this page; from another machine, first run there: ssh -L %d:127.0.0.1:%[1]d HOST", port)
		}
		_, _ = fmt.Fprintln(a.stderr, human.Clean(address))
	})
}

// browserCommand returns the command that opens an address for the person, or nil.
func browserCommand(env func(string) string) []string {
	switch {
	case env("SSH_CONNECTION") != "":
		return nil
	case env("BROWSER") != "":
		return []string{env("BROWSER")}
	case runtime.GOOS == "darwin":
		return []string{"open"}
	case runtime.GOOS == "windows":
		return []string{"rundll32", "url.dll,FileProtocolHandler"}
	case env("DISPLAY") != "" || env("WAYLAND_DISPLAY") != "":
		return []string{"xdg-open"}
	}
	return nil
}

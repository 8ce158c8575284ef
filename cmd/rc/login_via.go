package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/auth/login"
	"rcd/internal/net/pki"
)

// viaTimeout allows for a TLS handshake through a distant jump host.
const viaTimeout = 5 * time.Second

const viaAdvice = "if the cluster is only reachable through SSH, forward a port (ssh -N -L 17400:%s JUMP_HOST) and add --via 127.0.0.1:17400"

// loginAdvice returns the next steps if no controller of an invitation responds.
func loginAdvice(invitation pki.Invitation) string {
	controller := "HOST:PORT"
	if len(invitation.Addresses) > 0 {
		controller = invitation.Addresses[0]
	}
	return invitation.Advice() + "; " + fmt.Sprintf(viaAdvice, controller)
}

// loginRoute describes how rc login reaches a cluster.
type loginRoute struct {
	via          []string      // user-supplied addresses, which the login keeps
	controllers  []string      // all addresses, in the order to try them
	retryTimeout time.Duration // 0: the default
}

// tlsAddress returns the HOST:PORT of an address, or false if it cannot be checked against a pin.
func tlsAddress(text string) (string, bool) {
	address := strings.TrimRight(strings.TrimPrefix(strings.TrimSpace(text), "https://"), "/")
	return address, isAddress(address) && !strings.ContainsAny(address, "/@?# ")
}

// normalizeVia validates --via, and rewrites its addresses as HOST:PORT.
func (v *loginCmd) normalizeVia() error {
	if len(v.Via) > 0 && isAddress(v.Code) {
		return &failure.Usage{Text: "pass either an address or --via; separate the addresses of --via with commas", Verb: "login"}
	}
	for i, text := range v.Via {
		address, ok := tlsAddress(text)
		if !ok { // not quoted, because it may be a misplaced join code
			return &failure.Usage{Text: "--via requires HOST:PORT, such as 127.0.0.1:17400", Verb: "login"}
		}
		v.Via[i] = address
	}
	return nil
}

// findRoute probes the addresses in --via and RC_CONTROLLER. earlier contains the user-supplied addresses
// of the login that is being replaced, which remain unless --via replaces them.
func (v *loginCmd) findRoute(a *app, invitation pki.Invitation, earlier []string) loginRoute {
	supplied := slices.Clone(v.Via)
	for _, text := range login.SplitAddresses(a.env("RC_CONTROLLER")) {
		if address, ok := tlsAddress(text); ok && !slices.Contains(invitation.Addresses, address) {
			supplied = append(supplied, address)
		}
	}
	verified := probeAddresses(a, invitation.Pin, supplied)
	route := loginRoute{via: login.MergeAddresses(verified, earlier)}
	if len(v.Via) > 0 && len(verified) > 0 {
		route.via = verified
	}
	if len(v.Via) > 0 && len(verified) == 0 {
		route.retryTimeout = viaTimeout // the tunnel is probably down, and waiting does not help
	}
	route.controllers = login.MergeAddresses(route.via, invitation.Addresses)
	return route
}

// probeAddresses returns the addresses that pass the pin check, and warns about the others. It sends no request.
func probeAddresses(a *app, pin pki.Pin, addresses []string) (verified []string) {
	ctx, cancel := context.WithTimeout(a.ctx, viaTimeout)
	defer cancel()
	addresses = login.MergeAddresses(addresses)
	errs := make([]error, len(addresses))
	var probes sync.WaitGroup
	for i, address := range addresses {
		probes.Go(func() { errs[i] = handshake(ctx, pin, address) })
	}
	probes.Wait()
	for i, address := range addresses {
		if errs[i] != nil {
			a.logf("warning: skipping %s: %s", address, client.Why(errs[i]))
			continue
		}
		verified = append(verified, address)
	}
	return verified
}

func handshake(ctx context.Context, pin pki.Pin, address string) error {
	dialer := tls.Dialer{Config: pin.Follow(func(pki.Pin) {})}
	dialer.Config.NextProtos = []string{"http/1.1"}
	conn, err := dialer.DialContext(ctx, "tcp", address)
	if err != nil {
		return err
	}
	_ = conn.Close()
	return nil
}

// replaceVia stores the addresses of --via in an existing login.
func (v *loginCmd) replaceVia(a *app, path string) error {
	logins, err := login.ReadFile(path)
	if err != nil {
		return err
	}
	name := cmp.Or(v.As, a.conf.Context)
	stored := logins.Contexts[name]
	pin, err := pki.ParsePin(stored.CAPin)
	if err != nil {
		return errNoLoginToChange
	}
	stored.Via = probeAddresses(a, pin, v.Via)
	if len(stored.Via) == 0 {
		return &failure.State{Exit: failure.ExitUnreachable, Code: "unreachable",
			Text: "no address in --via reaches this cluster, so the login is unchanged; check that the tunnel is running"}
	}
	logins.Contexts[name] = stored
	if err := login.Store(path, logins); err != nil {
		return err
	}
	return a.done("the login %s now uses %s", name, strings.Join(stored.Via, ", "))
}

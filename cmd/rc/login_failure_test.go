package main

import (
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/net/pki"
	"rcd/jepsen/addr"
)

func TestALoginThatReachesNoControllerNamesAdvertise(t *testing.T) {
	invitation := pki.Invitation{Pin: pki.Pin{1}, Addresses: addr.Free(t, 1), Code: "made-up"}
	c, err := client.New(client.Options{Controllers: invitation.Addresses, Pin: invitation.Pin, Token: invitation.Code, RetryTimeout: 50 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, hash := client.NewSecret()
	_, err = c.Join(t.Context(), hash, "client")
	err = joinFailure(invitation, err)
	if failure.CodeOf(err) != failure.ExitUnreachable || !strings.Contains(err.Error(), "--advertise") || strings.Contains(err.Error(), "RC_CONTROLLER") {
		t.Errorf("got exit code %d and %v, want an outage that names --advertise and not RC_CONTROLLER", failure.CodeOf(err), err)
	}
}

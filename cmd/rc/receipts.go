package main

import (
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/files"
)

// resendingCommands are the commands whose outcome can depend on which results count as fetched.
var resendingCommands = []string{"again", "cp", "fetch", "files", "mcp", "ps", "run", "status", "wait", "why"}

// resendReceipts reports earlier downloads that the cluster could not record at the time. command
// is the parser's description, such as "fetch <job>".
func (a *app) resendReceipts(command string) {
	verb, _, _ := strings.Cut(command, " ")
	outbox := files.OutboxOf(a.conf)
	if !slices.Contains(resendingCommands, verb) || outbox.IsEmpty() {
		return
	}
	if c, err := a.conf.NewSeparateClient(client.Options{}); err == nil { // the command reports the error
		defer c.Close()
		outbox.Resend(a.ctx, c)
	}
}

package main

import (
	"os"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/mcp"
)

type mcpCmd struct {
	Secret []string `placeholder:"NAME" help:"Pass this local environment variable to every job and hide its value. Repeatable."`
}

func (v *mcpCmd) Run(a *app) error {
	if term.IsTerminal(int(os.Stdin.Fd())) {
		return &failure.Usage{Text: "stdin is a terminal, but a coding agent must start this command, for example after: claude mcp add rc -- rc mcp"}
	}
	t := mcp.New(a.ctx, a.conf, a.now)
	t.PassSecrets(v.Secret)
	err := mcp.Serve(t, ownVersion().Version)
	t.Close()
	if a.interrupted() {
		return failure.Exit(failure.ExitInterrupted)
	}
	return err
}

package main

import (
	"cmp"

	"github.com/alecthomas/kong"

	"rcd/agent/config"
	"rcd/cmd/rcd/internal/firstformat"
	"rcd/internal/net/localsock"
)

// refuseFirstFormat ends a command before it opens a data directory that needs scripts/migrate. rcd join,
// rcd config check and rcd agent doctor check their directories themselves.
func refuseFirstFormat(kctx *kong.Context) error {
	dir := ""
	switch c := kctx.Selected().Target.Addr().Interface().(type) {
	case *agentDoctorCmd:
	case *serveCmd:
		dir = cmp.Or(c.Data, localsock.ControllerDirs()[0])
	case *devCmd:
		dir = c.Data
	case *recoverCmd:
		dir, _, _ = c.settings() // Run reports the error
	case interface{ dataDir() string }:
		dir = c.dataDir()
	}
	if dir == "" {
		return nil
	}
	return firstformat.Check(dir)
}

func (c agentConfig) dataDir() string { return config.DataDirIn(c.Config) }

func (c logDir) dataDir() string { return c.Dir }

package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/debug"
	"rcd/internal/disk/durable"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

type debugCmd struct {
	File    string `arg:"" optional:"" help:"Archive file to create. Default: rc-debug-TIME.tar.gz."`
	Seconds int    `default:"5" placeholder:"N" help:"Seconds of CPU profiling, up to 60 (default: 5); 0 disables CPU profiling."`
	format
}

// debugOutput is what rc debug prints for programs.
type debugOutput struct {
	File    string          `json:"file"`
	Bytes   int             `json:"bytes"`
	Files   []string        `json:"files"`
	Missing []debug.Missing `json:"missing"`
}

func (v *debugCmd) Run(a *app, c *client.Client) error {
	now := clock()
	file := human.FirstOf(v.File, "rc-debug-"+now.UTC().Format("20060102-150405")+".tar.gz")
	if err := v.check(file); err != nil {
		return err
	}
	who, err := c.Whoami(a.ctx)
	if err != nil {
		return err
	}
	if who.Role != model.RoleAdmin.String() {
		return failure.Forbidden("rc debug is for administrators; use a token with role admin, or run it as root on a controller")
	}
	stale, err := a.conf.NewClient(client.Options{Stale: true})
	if err != nil {
		return err
	}
	defer stale.Close()
	report := debug.Collect(a.ctx, debug.Options{Client: c, Stale: stale, Version: debug.ClientVersion(ownVersion()), Seconds: v.Seconds, Progress: a.logf})
	if a.ctx.Err() != nil {
		return context.Cause(a.ctx)
	}
	data, err := report.Archive(now)
	if err != nil {
		return err
	}
	if err := durable.WriteFile(file, data, 0o600); err != nil {
		return err
	}
	for _, m := range report.Missing {
		a.logf("missing from %s: %s", human.FirstOf(m.Controller, "the cluster"), strings.Join(m.Files, ", "))
		a.logf("  %s", m.Reason)
	}
	out := debugOutput{File: file, Bytes: len(data), Files: report.Names(), Missing: report.Missing}
	return v.show(a.stdout, out, file, func() error {
		_, err := fmt.Fprintf(a.stdout, "wrote %s (%s)\n", human.Clean(file), textfmt.Count(len(out.Files), "file"))
		return err
	})
}

// check refuses the arguments before the work begins.
func (v *debugCmd) check(file string) error {
	if v.Seconds < 0 || v.Seconds > wire.MaxProfileSeconds {
		return &failure.Usage{Text: fmt.Sprintf("--seconds must be from 0 to %d", wire.MaxProfileSeconds)}
	}
	if file == "-" {
		return &failure.Usage{Text: "the archive cannot be printed; name a new file"}
	}
	switch _, err := os.Lstat(file); {
	case err == nil:
		return &failure.Usage{Text: fmt.Sprintf("%q exists; name a new file", file)}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	_, err := os.Stat(filepath.Dir(file))
	return err
}

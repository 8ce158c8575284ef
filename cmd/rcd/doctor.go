package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/cmd/rcd/internal/doctor"
	"rcd/cmd/rcd/internal/firstformat"
)

type agentDoctorCmd struct {
	agentConfig
	Output string `short:"o" default:"text" enum:"text,json" placeholder:"text|json" help:"Output format."`
}

// Help is shown by rcd agent doctor --help.
func (agentDoctorCmd) Help() string {
	return `Checks the driver, GPUs, GPU fabric, cgroups, device filter, logind's RemoveIPC
setting, container engine, disk, home directories, memlock limit, CUDA, Python
and mounts. Each check prints ok, or a problem and its fix. The exit code is 1
if an error prevents any device from running jobs.

The CUDA check allocates memory on each free GPU from an unprivileged process,
as a job would. GPUs that are leased or in use are skipped.

Run this command as the agent's user. It requires no running agent or controller,
and changes nothing. Without a configuration file, it assumes devices: auto.`
}

func (c *agentDoctorCmd) Run(s *session) error {
	loaded, first := c.load()
	lines := []doctor.Line{first}
	if old := firstformat.Check(c.dataDir()); old != nil {
		lines = append(lines, doctor.Line{Check: "data directory", Status: doctor.Error, Text: old.Error()})
	} else {
		lines = append(lines, doctor.Run(s.ctx, loaded, probe.All())...)
	}
	var err error
	if c.Output == "json" {
		err = json.NewEncoder(s.stdout).Encode(lines)
	} else {
		_, err = io.WriteString(s.stdout, doctorText(lines))
	}
	if err == nil && slices.ContainsFunc(lines, func(l doctor.Line) bool { return l.Status == doctor.Error }) {
		return exitCode(1)
	}
	return err
}

// load returns the configuration to check the host for, and the line about it.
func (c *agentDoctorCmd) load() (config.Config, doctor.Line) {
	line := doctor.Line{Check: "configuration", Status: doctor.OK, Text: c.Config}
	assumed := config.Config{Auto: true, DataDir: config.DefaultDataDir}
	if _, err := os.Stat(c.Config); errors.Is(err, fs.ErrNotExist) {
		line.Status, line.Text, line.Fix = doctor.Warning, "the agent cannot start without "+c.Config+"; assuming devices: auto", "create the file; for an example, see: rcd agent --help"
		return assumed, line
	}
	loaded, err := config.Load(c.Config)
	if err != nil {
		loaded = assumed
		loaded.DataDir = c.dataDir() // an agent may have leases there
	} else {
		_, err = loaded.Accounts()
	}
	if err != nil {
		line.Status, line.Text = doctor.Error, "the agent cannot start: "+err.Error()
	} else if len(loaded.Notices) > 0 {
		line.Status, line.Text = doctor.Warning, strings.Join(loaded.Notices, "; ")
	}
	return loaded, line
}

// doctorText returns the lines as a table that fits 80 columns, unless a single word is too long.
func doctorText(lines []doctor.Line) string {
	const indent, width = 24, 80
	var b strings.Builder
	for _, l := range lines {
		row := fmt.Sprintf("%-14s %-8s", l.Check, l.Status)
		paragraphs := []string{l.Text}
		if l.Fix != "" {
			paragraphs = append(paragraphs, "fix: "+l.Fix)
		}
		for _, text := range paragraphs {
			for word := range strings.FieldsSeq(text) {
				if len(row) >= indent && len(row)+1+len(word) > width {
					b.WriteString(row + "\n")
					row = strings.Repeat(" ", indent-1)
				}
				row += " " + word
			}
			b.WriteString(row + "\n")
			row = strings.Repeat(" ", indent-1)
		}
	}
	return b.String()
}

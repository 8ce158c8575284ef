package setup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"

	"rcd/agent/config"
	"rcd/agent/probe"
	"rcd/internal/text/yamlconf"
)

// setting is a key of a configuration file. Without a value, it is not written.
type setting struct{ key, typed, fallback string }

func (s *setup) configureController(ctx context.Context) error {
	if !s.isController {
		return nil
	}
	return s.configure(ctx, controllerUnit, controllerFile, 0o640, setting{key: "advertise", typed: s.Advertise}, setting{key: "rack", typed: s.Rack})
}

func (s *setup) findDevices(ctx context.Context) error {
	s.hasDevices = !isBlank(s.path(agentFile)) || s.scanGPUs(ctx)
	return nil
}

func (s *setup) configureAgent(ctx context.Context) error {
	if !s.hasDevices {
		return nil
	}
	address := ""
	if !s.isController {
		address, _, _ = net.SplitHostPort(s.Advertise) // "" without the flag
	}
	return s.configure(ctx, agentUnit, agentFile, 0o644,
		setting{key: "run_as", typed: s.RunAs, fallback: config.RunAsPerUser}, setting{key: "devices", fallback: "auto"},
		setting{key: "rack", typed: s.Rack, fallback: s.serve.Rack}, setting{key: "address", typed: address})
}

// scanGPUs reports whether an agent starts with devices: auto. It does with a driver that is not ready yet.
func (s *setup) scanGPUs(ctx context.Context) bool {
	gpus, err := probe.Patient{Library: s.GPUs}.GPUs(ctx)
	if len(gpus) > 0 || errors.Is(err, probe.ErrNotReady) {
		return true
	}
	if err != nil && !errors.Is(err, probe.ErrNotInstalled) {
		s.warnf("the GPUs cannot be read: %v", err)
	}
	return false
}

// isBlank reports whether a file is missing, or empty as the package creates it.
func isBlank(path string) bool {
	info, err := os.Lstat(path)
	isEmptyFile := err == nil && info.Mode().IsRegular() && info.Size() == 0
	return errors.Is(err, fs.ErrNotExist) || isEmptyFile
}

// configure writes the configuration of a unit, unless it has one.
func (s *setup) configure(ctx context.Context, unit, name string, mode fs.FileMode, settings ...setting) (err error) {
	path := s.path(name)
	before, _ := os.ReadFile(path)                      // warnOfUnusedFlags reports an error
	if !isBlank(path) && string(before) != backupLine { // that line alone is from an earlier run
		return s.warnOfUnusedFlags(unit, name, settings)
	}
	text := before
	for _, set := range slices.Backward(settings) { // SetKey adds at the top
		if value := cmp.Or(set.typed, set.fallback); value != "" {
			if text, err = yamlconf.SetKey(name, text, set.key, value); err != nil {
				return err
			}
		}
	}
	if bytes.Equal(text, before) && exists(path) {
		return nil
	}
	if len(text) > 0 && s.isActive(ctx, unit) {
		s.warnf("%s is running; to apply %s, run: sudo systemctl restart %[1]s", unit, name)
	}
	return s.change("write "+name, func() error { return writeFile(path, text, mode) })
}

func (s *setup) warnOfUnusedFlags(unit, name string, settings []setting) error {
	text, err := os.ReadFile(s.path(name))
	if err != nil {
		return err
	}
	values := map[string]any{}
	if err := yamlconf.DecodeLoose(name, text, &values); err != nil {
		return err
	}
	for _, set := range settings {
		if set.key == "run_as" && s.replacesRunAs { // a dry run has not written it
			continue
		}
		if set.typed != "" && set.typed != fmt.Sprint(values[set.key]) {
			s.warnf("%s exists, so flags do not change it; write %q there, and run: sudo systemctl restart %s", name, set.key+": "+set.typed, unit)
		}
	}
	return nil
}

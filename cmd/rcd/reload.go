package main

import (
	"context"
	"log/slog"
	"reflect"
	"strings"

	"rcd/cmd/rcd/internal/sdnotify"
	"rcd/controller"
)

// reloads reloads the configuration of a controller at each SIGHUP, until ctx ends.
func (c *serveCmd) reloads(ctx context.Context, s *session, manager *sdnotify.Notifier, node *controller.Controller) {
	active := map[string]setting{}
	for _, setting := range c.settings {
		active[setting.key] = setting
	}
	for {
		select {
		case <-s.hangup:
		case <-ctx.Done():
			return
		}
		manager.Send(sdnotify.Reloading())
		waiting, err := reload(s, node, active)
		status := ""
		switch {
		case err != nil:
			s.logger.Error("invalid configuration; the previous one remains active", "err", err)
			status = "the configuration is invalid: " + err.Error()
		case len(waiting) > 0:
			status = "needs a restart: " + strings.Join(waiting, ", ")
		}
		manager.Send(sdnotify.Ready, sdnotify.Status(status))
	}
}

// reload reads the flags, the variables and the file again. It applies the changes that are possible at
// run time, updates active with them, and returns the keys of the others. After an error, nothing has
// changed.
func reload(s *session, node *controller.Controller, active map[string]setting) (waiting []string, err error) {
	next, _, err := parse(s.args)
	if err != nil {
		return nil, err
	}
	config, err := next.Serve.config()
	if err != nil {
		return nil, err
	}
	var level slog.Level
	if err := level.UnmarshalText([]byte(next.LogLevel)); err != nil {
		return nil, err
	}
	if err := node.Reload(config); err != nil {
		return nil, next.Serve.located(err)
	}
	s.level.Set(level)
	for _, notice := range next.Serve.notices {
		s.logger.Warn("configuration", "notice", notice)
	}
	changes := 0
	for _, setting := range next.Serve.settings {
		now := active[setting.key]
		if reflect.DeepEqual(now.Target.Interface(), setting.Target.Interface()) {
			continue
		}
		changes++
		if !setting.Tag.Has("reload") {
			waiting = append(waiting, setting.key)
			s.logger.Warn("needs a restart: "+setting.key, "from", now.text(), "to", setting.text())
			continue
		}
		active[setting.key] = setting
		s.logger.Info("applied a configuration change", "key", setting.key, "from", now.text(), "to", setting.text())
	}
	s.logger.Info("configuration reloaded", "changes", changes)
	return waiting, nil
}

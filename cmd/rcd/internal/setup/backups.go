package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"rcd/internal/text/slashpath"
	"rcd/internal/text/yamlconf"
)

const (
	// backupDir is writable for the unit of the controller, if it exists at its start.
	backupDir  = "/var/backups/rc"
	backupKey  = "backup_dir"
	backupLine = backupKey + ": " + backupDir + "\n"
	// backupDropIn lets that unit write to another directory.
	backupDropIn = unitDir + "/rcd-serve.service.d/backups.conf"
)

// scheduleBackups turns on the controller's backups, unless its configuration decides otherwise.
func (s *setup) scheduleBackups(ctx context.Context) error {
	if !s.isController {
		return nil
	}
	if s.serve.Backups.Dir != "" {
		return s.prepareChosenDirectory(ctx, s.serve.Backups.Dir)
	}
	text, err := os.ReadFile(s.path(controllerFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a dry run has not written it
		return err
	}
	if hasBackupKey(text) {
		s.backupsOff = true
		return nil
	}
	addition := backupLine
	if len(text) > 0 && text[len(text)-1] != '\n' {
		addition = "\n" + addition
	}
	return s.change("schedule backups in "+backupDir, func() error {
		if err := s.makePrivate(ctx, s.path(backupDir)); err != nil {
			return err
		}
		if !hasBackupKey(append(text, addition...)) { // as after {…}; the first backup warns of it
			return nil
		}
		return appendFile(s.path(controllerFile), addition)
	})
}

func hasBackupKey(text []byte) bool {
	values := map[string]any{}
	err := yamlconf.DecodeLoose(controllerFile, text, &values)
	_, has := values[backupKey]
	return err == nil && has
}

// appendFile keeps the owner and the mode of a file, and follows a link.
func appendFile(path, text string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	_, err = file.WriteString(text)
	return errors.Join(err, file.Sync(), file.Close())
}

// prepareChosenDirectory lets the controller write to the directory that its configuration names. One that
// exists keeps its owner and mode, because other programs may use it.
func (s *setup) prepareChosenDirectory(ctx context.Context, dir string) error {
	if slashpath.Within(dir, s.serve.DataDir) {
		s.warnf("the backups are inside the data directory and would be lost with it; set %q in %s, and run rcd init again", strings.TrimSpace(backupLine), controllerFile)
		return nil
	}
	if dir != s.path(backupDir) {
		if err := s.install(backupDropIn, fmt.Appendf(nil, "[Service]\nReadWritePaths=%q\n", "-"+dir), 0o644); err != nil {
			return err
		}
	}
	if exists(dir) {
		return nil
	}
	return s.change("create "+dir, func() error { return s.makePrivate(ctx, dir) })
}

// makePrivate creates a directory if necessary, and makes it accessible only to the controller.
func (s *setup) makePrivate(ctx context.Context, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil { // the controller must be able to enter its parents
		return err
	}
	if err := os.Chmod(dir, 0o700); err != nil {
		return err
	}
	return s.run(ctx, "chown", cmp.Or(s.property(ctx, controllerUnit, "User"), controllerUser)+":", dir)
}

// writeBackup makes the controller write a backup that contains this host and the first login. The cluster
// works without it, so a failure is a warning.
func (s *setup) writeBackup(ctx context.Context) error {
	if !s.isController || s.backupsOff {
		return nil
	}
	if s.DryRun {
		s.printf("would write a backup")
		return nil
	}
	const retry = "run: sudo systemctl daemon-reload && sudo systemctl restart " + controllerUnit + ", and then rcd init again"
	switch written, err := s.admin.Snapshot(ctx, ""); {
	case err != nil:
		s.warnf("no backup was written: %v; correct the cause, %s", err, retry)
	case written.Backup == "":
		s.warnf("the running controller writes no backups; check that %s has %q, %s", controllerFile, strings.TrimSpace(backupLine), retry)
	default:
		s.backup = written.Backup
	}
	return nil
}

func (s *setup) printBackups() {
	switch {
	case s.backupsOff:
		s.printf("Backups are off, because %s is empty in %s.", backupKey, controllerFile)
	case s.backup != "":
		s.printf(`Backups are on, and the newest is %s.
Copy %s to another machine regularly, or they are lost with this disk.
They contain the cluster secret, so keep the copies private.`, s.backup, filepath.Dir(s.backup))
	}
}

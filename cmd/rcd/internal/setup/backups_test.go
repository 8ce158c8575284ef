package setup

import (
	"bytes"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/fsm"
)

func TestInitEndsWithAPrivateBackupThatHasTheHostAndTheLogin(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	out := b.succeeds(Options{}, "another machine")
	file, err := os.ReadFile(regexp.MustCompile(`\S+\.backup\b`).FindString(out))
	must(t, err)
	_, view, err := fsm.ReadBackup(bytes.NewReader(file))
	must(t, err)
	var names []string
	for _, token := range view.Tokens() {
		names = append(names, token.Name)
	}
	if !slices.Contains(names, "box") || !slices.Contains(names, "ann") {
		t.Errorf("the backup has the tokens %q, want box and ann", names)
	}
	info, err := os.Stat(b.path(backupDir))
	must(t, err)
	if info.Mode().Perm() != 0o700 || !slices.Contains(b.changes, "chown rcd: "+b.path(backupDir)) {
		t.Errorf("want a private directory of rcd; got %v after %q", info.Mode(), b.changes)
	}
	if unit := b.read(unitDir + "/rcd-serve.service"); !strings.Contains(unit, "\nReadWritePaths=-"+backupDir+"\n") {
		t.Errorf("the unit cannot write to %s", backupDir)
	}
	b.succeeds(Options{Rack: "r1"})
	b.contains(controllerFile, "rack: r1\n"+backupLine)
}

func TestBackupsRespectAnExistingConfiguration(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ file, added, printed string }{
		"other keys":    {"# ours\nrack: r1", "\n" + backupLine, "Backups are on"},
		"own directory": {"backup_dir: /srv/backups\n", "", "backups.conf"},
		"off":           {"backup_dir: ''\n", "", "Backups are off"},
		"flow style":    {"{rack: r1}\n", "", "writes no backups"},
		"with the data": {"backup_dir: " + controllerData + "/backups\n", "", "inside the data directory and would be lost"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBox(t, "box")
			b.write(controllerFile, c.file)
			b.succeeds(Options{}, c.printed)
			b.contains(controllerFile, c.file+c.added)
		})
	}
}

func TestAControllerThatRunsWithoutBackupsIsToldToRestart(t *testing.T) {
	t.Parallel()
	b := newBox(t, "box")
	b.write(controllerFile, "backup_dir: ''\n")
	b.succeeds(Options{})
	b.write(controllerFile, "") // as an earlier version has left it
	if out := b.succeeds(Options{}, "systemctl restart rcd-serve"); strings.Contains(out, "Backups are on") {
		t.Errorf("want no claim of backups in:\n%s", out)
	}
	b.contains(controllerFile, backupLine)
}

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/controller"
	"rcd/internal/net/localsock"
	"rcd/internal/text/textfmt"
	"rcd/raftnode"
)

const (
	// damagedPrefix begins the names of the subdirectories to which operators move damaged data. The data directory
	// itself stays: it can be a mount point, and the unit needs its owner and its path.
	damagedPrefix = "damaged"
	// resultsDir is where a controller stores the results and the files of jobs.
	resultsDir = "bundles"
	// unitData is the data directory in which rc finds the socket for root.
	unitData = "/var/lib/rcd"

	soleRepairPage = `"The only controller is damaged" in docs/operate/repair-controller.md`

	// newSecret is the repair of damaged credentials that needs no backup. Its argument is their path.
	newSecret = `keep all jobs and results, with a new secret:
1. As root: rm %s
2. Start the controller, unless systemd does.
3. For each host: rc token create --role agent --name HOST
4. On that host, run sudo rcd join CODE, and restart the agent.
5. For each person: rc token create --role client --name NAME
6. That person runs: rc login CODE --name new`
)

// explainDamage adds the repair to an error about damaged data, and returns other errors unchanged. If in doubt, a
// controller has others, because a restore beside them would create a second cluster.
func explainDamage(err error, config controller.Config) error {
	damage, hasDamage := errors.AsType[*raftnode.DamagedError](err)
	secret, lacksSecret := errors.AsType[*controller.CredentialsError](err)
	if !hasDamage && !lacksSecret {
		return err
	}
	if config.KnowsOthers() || slices.ContainsFunc(memberFiles(config.DataDir), fileExists) {
		return fmt.Errorf("%w; if the cluster has no other controller left, keep the directory, and follow %s", err, soleRepairPage)
	}
	if hasDamage {
		return fmt.Errorf("%w\n%s", damage.Cause, soleRepair(config))
	}
	renew := fmt.Sprintf(newSecret, textfmt.ShellWord(secret.Path))
	if backup, _ := config.NewestBackup(); backup == "" {
		return fmt.Errorf("%w\nThis is the only controller, and no backup was found.\nYou can %s", secret.Cause, renew)
	}
	return fmt.Errorf("%w\n%s\nAlternatively, you can %s", secret.Cause, soleRepair(config), renew)
}

// unrecoverable replaces the advice to rejoin in an error of rcd recover, because no cluster is left to join.
func unrecoverable(err error) error {
	damage, ok := errors.AsType[*raftnode.DamagedError](err)
	if !ok {
		return err
	}
	return fmt.Errorf("%w; keep the directory, and recover another controller; if there is none, follow %s", damage.Cause, soleRepairPage)
}

func fileExists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// soleRepair returns the instructions for the only controller of a cluster.
func soleRepair(config controller.Config) string {
	data, word := config.DataDir, textfmt.ShellWord
	movedTo := damagedPrefix
	for n := 2; fileExists(filepath.Join(data, movedTo)); n++ {
		movedTo = fmt.Sprint(damagedPrefix, "-", n)
	}
	var lines []string
	add := func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }

	add("This is the only controller, so keep %s: it contains the stored results.", data)
	backup, saved := config.NewestBackup()
	if backup == "" {
		backup = "BACKUP"
		add("No backup was found. Replace BACKUP below with a file from rc raft snapshot save.")
		add("If you have none, see %s.", soleRepairPage)
	} else {
		add("Restore the backup from %s. Running jobs continue.", saved.Format("2006-01-02 15:04 MST"))
		if inside, err := filepath.Rel(data, backup); err == nil && filepath.IsLocal(inside) { // it moves with the data
			backup = filepath.Join(data, movedTo, inside)
		}
	}
	add("Queued jobs are lost, and so are newer jobs that have ended. Tokens that were")
	add("revoked since become valid again. As root, set the data aside and restore:")
	add("  systemctl stop rcd-serve")
	add("  cd %s && mkdir %s && mv %s %[2]s", word(data), movedTo, strings.Join(dataEntries(data), " "))
	// The new cluster writes backups, too, and may delete this one before it is restored.
	copied := word(filepath.Join(data, movedTo, "rc.backup"))
	add("  cp %s %s", word(backup), copied)
	add("  systemctl start rcd-serve")
	rc := "rc"
	if data != unitData {
		rc = "RC_CONTROLLER=" + word("unix:"+filepath.Join(data, localsock.ControllerFile)) + " rc"
	}
	add("  %s raft snapshot restore %s --yes", rc, copied)
	if fileExists(filepath.Join(data, resultsDir)) {
		// Before the restore, no job protects old results from their expiry. Links need no room on the disk.
		add("Then carry over the stored results:")
		add("  systemctl stop rcd-serve")
		add("  cp -alf %s %s", word(filepath.Join(data, movedTo, resultsDir)), word(data))
		add("  systemctl start rcd-serve")
	}
	add("Without systemd, stop and start rcd serve yourself at those lines.")
	return strings.Join(lines, "\n")
}

// dataEntries returns the names that a controller has written to its data directory, quoted for a shell.
func dataEntries(data string) (words []string) {
	entries, _ := os.ReadDir(data) // the controller has just read a file there
	for _, entry := range entries {
		name := entry.Name()
		isData := entry.IsDir() || entry.Type().IsRegular()
		if isData && name != "lost+found" && !strings.HasPrefix(name, damagedPrefix) {
			words = append(words, textfmt.ShellWord(name))
		}
	}
	return words
}

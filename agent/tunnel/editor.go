package tunnel

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"rcd/agent/proc"
	"rcd/internal/disk/filelock"
)

// VS Code keeps each version of its server in ~/.vscode-server/cli/servers/VERSION, and no variable changes
// that. When it connects, it uses the process in pid.txt there if that runs and log.txt exists, which has its
// socket. Otherwise it starts a server, and writes both files. So before it reads them, a session renames
// the log of another lease's server to rc-PID.txt, and restores that of its own. All leases share the download,
// the extensions and the settings.

// editorTurn is the time in which VS Code reads these files after the start of its session. Sessions of other
// leases wait for it, because all windows reconnect at once when a laptop wakes up. VS Code waits for 15 s.
const editorTurn = 4 * time.Second

// selectEditorServers makes VS Code find only servers that are among the processes of the lease. mark is the
// same for all sessions of the lease.
func selectEditorServers(home, mark string, turn time.Duration, processes func() (map[int]bool, error)) error {
	// Also Insiders, and editors that are derived from VS Code.
	installations, _ := fs.Glob(os.DirFS(home), ".*-server*/cli/servers")
	var versions []string
	for _, dir := range installations {
		entries, _ := os.ReadDir(filepath.Join(home, dir))
		for _, e := range entries {
			if e.IsDir() {
				versions = append(versions, filepath.Join(home, dir, e.Name()))
			}
		}
	}
	if len(versions) == 0 {
		return nil
	}
	done, err := awaitTurn(filepath.Join(home, installations[0], "..", "rc-turn"), proc.MarkID(mark), turn)
	if err != nil {
		return err
	}
	defer done()
	own, err := processes()
	if err != nil {
		return err
	}
	for _, dir := range versions {
		err = errors.Join(err, selectEditorServer(dir, own))
	}
	return err
}

// awaitTurn locks a file that names the lease of the last session. If that is another lease, it waits for the
// end of its turn. done begins the turn of this one.
func awaitTurn(path, lease string, turn time.Duration) (done func(), err error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	_ = filelock.Wait(f) // some network shares have no locks
	last := make([]byte, len(lease))
	n, _ := f.ReadAt(last, 0)
	if info, err := f.Stat(); err == nil && n > 0 && string(last) != lease {
		time.Sleep(min(turn, turn-time.Since(info.ModTime()))) // the clock of a share may differ
	}
	return func() {
		_, _ = f.WriteAt([]byte(lease), 0)
		_ = f.Close()
	}, nil
}

// selectEditorServer does that for the directory of one version.
func selectEditorServer(dir string, own map[int]bool) error {
	log, pidFile := filepath.Join(dir, "log.txt"), filepath.Join(dir, "pid.txt")
	text, _ := os.ReadFile(pidFile)
	current, _ := strconv.Atoi(strings.TrimSpace(string(text)))
	if own[current] {
		if _, err := os.Stat(log); err == nil {
			return nil
		}
	}
	err := os.Rename(log, filepath.Join(dir, "rc-"+strconv.Itoa(current)+".txt"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	existing, err := fs.Glob(os.DirFS(dir), "rc-*.txt")
	for _, name := range existing {
		number := strings.TrimSuffix(strings.TrimPrefix(name, "rc-"), ".txt")
		switch pid, notNumber := strconv.Atoi(number); {
		case notNumber != nil:
		case own[pid]:
			err = errors.Join(err, os.WriteFile(pidFile, []byte(number), 0o644), os.Rename(filepath.Join(dir, name), log))
		default:
			if _, gone := proc.Identify(pid); errors.Is(gone, proc.ErrGone) {
				_ = os.Remove(filepath.Join(dir, name))
			}
		}
	}
	return err
}

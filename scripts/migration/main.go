package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"rcd/agent/record"
	"rcd/agent/shim"
	"rcd/agent/state"
	"rcd/internal/net/pki"
	"rcd/model"
)

func main() {
	to := flag.String("to", "", "the `NEW` data directory")
	minority := flag.Bool("minority", false, "the directories of most controllers are lost")
	flag.Parse()
	if *to == "" || flag.NArg() == 0 {
		fmt.Fprintln(os.Stderr, "usage: scripts/migrate --to NEW [--minority] OLD…\nOLD is the data directories of all controllers, that of one agent, or that of rcd dev.")
		os.Exit(2)
	}
	syscall.Umask(0o077) // the data contains the environment of jobs
	report, err := migrate(filepath.Clean(*to), flag.Args(), *minority)
	if err != nil {
		fmt.Fprintln(os.Stderr, "migrate:", err)
		os.Exit(1)
	}
	fmt.Printf("%sWrote %s. The old data is unchanged.\n", report, *to)
}

// migrate writes a temporary directory and renames it, so that the target is complete or missing.
func migrate(to string, old []string, minority bool) (report string, err error) {
	if found, err := os.ReadDir(to); len(found) > 0 || (err != nil && !errors.Is(err, fs.ErrNotExist)) {
		return "", fmt.Errorf("%q exists; use another --to, or delete it to repeat the migration", to)
	}
	for _, dir := range old {
		if strings.HasPrefix(resolve(filepath.Dir(to)), resolve(dir)) {
			return "", fmt.Errorf("%q is inside the old directory %q; use another --to", to, dir)
		}
	}
	work, err := os.MkdirTemp(filepath.Dir(to), filepath.Base(to)+".incomplete-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(work)) }()
	switch {
	case len(old) == 1 && exists(old[0], "dev.json"):
		report, err = migrateDev(work, old[0])
	case len(old) == 1 && exists(old[0], "jobs"):
		report, err = migrateAgent(work, old[0])
	default:
		report, err = migrateControllers(func(string) string { return work }, old, minority)
	}
	if err != nil {
		return "", err
	}
	syscall.Sync()
	if err := syscall.Rename(work, to); err != nil { // unlike os.Rename, it replaces an empty directory
		return "", fmt.Errorf("create %q: %w; use a new directory in it", to, err)
	}
	return report, nil
}

// kindResult is the kind of the record in which a shim stores its result.
const kindResult = 3

// migrateAgent converts the data directory of an agent.
func migrateAgent(to, old string) (string, error) {
	lock, err := os.Open(filepath.Join(old, "lock"))
	if err != nil {
		return "", err
	}
	defer func() { _ = lock.Close() }()
	if syscall.Flock(int(lock.Fd()), syscall.LOCK_SH|syscall.LOCK_NB) != nil {
		return "", fmt.Errorf("an agent uses %q; stop it first", old)
	}
	var host struct {
		Faults   map[string]string // details by device
		Outcomes map[string]struct {
			model.Outcome
			Survivors string
		} // by directory
	}
	if err := export(&host, nil, "agent", old); err != nil {
		return "", fmt.Errorf("read %q as an agent of version 0.1.0: %w", old, err)
	}
	if err := os.MkdirAll(filepath.Join(to, "jobs"), 0o700); err != nil {
		return "", err
	}
	files := []string{state.FenceFile, "bindings.cbor", "probes.cbor", "machine-id"} // their formats are unchanged
	for name, o := range host.Outcomes {
		if o.Survivors != "" {
			o.Faults = []model.Fault{{Detail: o.Survivors}}
		}
		dir, spool := filepath.Join(to, "jobs", name), filepath.Join(old, "jobs", name, "out")
		err := cmp.Or(os.Mkdir(dir, 0o700), state.WriteOutcome(dir, o.Outcome))
		if err == nil && exists(spool) {
			err = cmp.Or(os.CopyFS(filepath.Join(dir, "out"), os.DirFS(spool)), record.Write(filepath.Join(dir, "result.cbor"), kindResult, shim.Result{Outcome: o.Outcome}))
		}
		if err != nil {
			return "", err
		}
		files = append(files, filepath.Join("jobs", name, "acked"))
	}
	for _, name := range files {
		if err := copyFile(filepath.Join(to, name), filepath.Join(old, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return "", err
		}
	}
	store, _, _, err := state.Open(to, "")
	for device, detail := range host.Faults {
		if err == nil {
			err = store.AddFaults(model.Fault{Device: device, Detail: detail})
		}
	}
	return fmt.Sprintf(`Carried over: the fence and the GPU of each device;
  jobs with their output: %d, faults that were not reported: %d.
Not carried over: logs of shims, and a drain (end its quarantines with rc clear).
`, len(host.Outcomes), len(host.Faults)), err
}

// copyFile preserves the modification time, which an agent uses to delete the earliest acknowledged
// jobs first.
func copyFile(to, from string) error {
	info, errInfo := os.Stat(from)
	data, err := os.ReadFile(from)
	if err = cmp.Or(errInfo, err); err != nil {
		return err
	}
	return cmp.Or(os.WriteFile(to, data, 0o600), os.Chtimes(to, info.ModTime(), info.ModTime()))
}

// migrateDev converts an rcd dev directory and adds the cluster's CA pin to dev.json.
func migrateDev(to, old string) (string, error) {
	var plan map[string]any
	if err := readJSON(&plan, old, "dev.json"); err != nil {
		return "", err
	}
	authority, err := pki.NewAuthority(fmt.Sprint(plan["cluster_key"]))
	if err != nil {
		return "", err
	}
	plan["ca_pin"] = authority.Pin()
	data, errPlan := json.Marshal(plan)
	dirs, _ := filepath.Glob(filepath.Join(old, "c[1-5]"))
	table, errTable := migrateControllers(func(id string) string { return filepath.Join(to, id) }, dirs, false)
	host, errHost := migrateAgent(filepath.Join(to, "agent"), filepath.Join(old, "agent"))
	return table + host, cmp.Or(errPlan, errTable, errHost, os.WriteFile(filepath.Join(to, "dev.json"), data, 0o600))
}

// export runs the export binary next to this one and decodes its JSON output. Unknown fields are an
// error, so that no data is dropped silently.
func export(into any, stdin io.Reader, args ...string) error {
	var stderr bytes.Buffer
	cmd := exec.Command(filepath.Dir(os.Args[0])+"/export", args...)
	cmd.Stdin, cmd.Stderr = stdin, &stderr
	out, err := cmd.Output()
	if err != nil {
		return errors.New(cmp.Or(stderr.String(), err.Error()))
	}
	decoder := json.NewDecoder(bytes.NewReader(out))
	decoder.DisallowUnknownFields()
	return decoder.Decode(into)
}

// readJSON decodes the first value in a file.
func readJSON(into any, path ...string) error {
	data, err := os.ReadFile(filepath.Join(path...))
	return cmp.Or(err, json.NewDecoder(bytes.NewReader(data)).Decode(into))
}

func exists(path ...string) bool {
	_, err := os.Stat(filepath.Join(path...))
	return err == nil
}

// resolve returns an absolute path without links that ends with a slash.
func resolve(path string) string {
	path, _ = filepath.Abs(path)
	resolved, _ := filepath.EvalSymlinks(path) // a missing directory is reported when it is opened
	return cmp.Or(resolved, path) + "/"
}

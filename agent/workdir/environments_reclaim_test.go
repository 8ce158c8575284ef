package workdir

import (
	"encoding/json"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/agent/setupenv"
)

func TestOnlyTheOwnersEndedCloneLeavesAJobDirectory(t *testing.T) {
	for name, c := range map[string]struct {
		owner, file    string
		running, stays bool
	}{
		"ended":         {owner: "ann", file: "pyvenv.cfg"},
		"running":       {owner: "ann", file: "pyvenv.cfg", running: true, stays: true},
		"results":       {owner: "ann", file: "model.pt", stays: true},
		"another owner": {owner: "bob", file: "pyvenv.cfg", stays: true},
	} {
		h := newHost(t, 100<<30/unit)
		h.finish(1, "ann", 1, 1)
		h.finish(2, c.owner, 1, 1)
		store := h.environment(1, "torch", time.Hour)
		_, err := h.OpenStore(t.Context(), Job{Cluster: "c", Number: 2}, c.owner, true)
		h.must(err)
		file := filepath.Join(h.dir(2), ".venv", c.file)
		h.must(os.Mkdir(filepath.Dir(file), 0o700))
		h.must(os.WriteFile(file, nil, 0o600))
		h.must(os.Mkdir(store+"/j-2-x", 0o700))
		h.must(os.WriteFile(store+"/jobs/j-2", []byte(`{"environment": "torch", "clone": "j-2-x", "moved": true}`), 0o600))
		if c.running {
			h.running.Store(uint64(2), true)
		}
		h.sweepStores(t.Context())
		_, inJob := os.Stat(file)
		_, inSpare := os.Stat(filepath.Join(store, "spare-torch", c.file))
		if (inJob == nil) != c.stays || (inSpare == nil) == c.stays {
			t.Errorf("%s: in the job: %v; in the spare: %v; want it to stay: %v", name, inJob, inSpare, c.stays)
		}
	}
}

func TestStrippingAJobDirectoryKeepsItsCloneForTheNextJob(t *testing.T) {
	h := newHost(t, 100<<30/unit)
	h.finish(1, "ann", 1, 1)
	store := h.environment(1, "torch", time.Hour)
	// Mark the job as having received generated files through --mirror. Sweep then strips the job's
	// directory, which means that it deletes everything but the results.
	h.updateOrigin(1, func(o *origin) { o.Outputs = true })
	venv := filepath.Join(h.dir(1), ".venv")
	h.must(os.Mkdir(venv, 0o700))
	h.must(os.WriteFile(venv+"/pyvenv.cfg", nil, 0o600))
	h.must(os.Mkdir(store+"/j-1-x", 0o700))
	use := setupenv.Use{Environment: "torch", Clone: "j-1-x", Moved: true, Given: []setupenv.Stamp{{Path: []byte(".venv")}}}
	record, err := json.Marshal(use)
	h.must(err)
	h.must(os.WriteFile(store+"/jobs/j-1", record, 0o600))

	h.Sweep(t.Context(), time.Time{})
	if readOrigin(h.dir(1)).Stripped.IsZero() {
		t.Fatal("the directory was not stripped")
	}
	if _, err := os.Stat(store + "/spare-torch/pyvenv.cfg"); err != nil {
		t.Errorf("the next job has no clone to reuse: %v", err)
	}
}

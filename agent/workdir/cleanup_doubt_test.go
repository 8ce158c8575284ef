package workdir

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"rcd/model"
)

// cleanUp takes every step of automatic cleanup.
func (h *host) cleanUp() {
	h.ExpireInputs(h.t.Context(), time.Now().Add(time.Hour))
	h.expire()
	h.squeeze(0)
}

// copyFiles lets a copy job create the directory of job 1, and records the job's baseline.
func (h *host) copyFiles() Job {
	h.t.Helper()
	j := Job{Cluster: "c", Number: 1, Ref: model.JobRef{Job: 1, Lease: 1}, NotRunHere: true}
	h.must(errors.Join(h.Create(h.t.Context(), j), h.RecordCopied(h.t.Context(), j)))
	return j
}

func TestResultsSurviveDamagedRecords(t *testing.T) {
	for name, damage := range map[string]func(origin string) error{
		"no origin":          os.Remove,
		"an empty origin":    func(origin string) error { return os.Truncate(origin, 0) },
		"half an origin":     func(origin string) error { return os.Truncate(origin, 20) },
		"no baseline":        func(origin string) error { return os.Remove(origin + baselineSuffix) },
		"half of a baseline": func(origin string) error { return os.Truncate(origin+baselineSuffix, 20) },
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t, 100)
			h.start(1, 1, "target/app", "data")
			for _, name := range []string{"target/CACHEDIR.TAG", "target/app", "data"} { // data was an input
				h.write(1, name, 1)
			}
			h.must(damage(originFile(h.dir(1))))
			h.cleanUp()
			for _, name := range []string{"target/app", "data"} {
				if _, err := os.Stat(filepath.Join(h.dir(1), name)); err != nil {
					t.Error(err)
				}
			}
		})
	}
}

func TestResultsSurviveALostRecordOfTheStart(t *testing.T) {
	h := newHost(t, 100)
	h.copyFiles() // Started and Describe then fail to write the origin
	h.write(1, "model", 1)
	h.cleanUp()
	h.wantFiles("j-1/model")
}

func TestACopyDoesNotOverwriteTheResultsOfAJobThatWasLostInARestore(t *testing.T) {
	h := newHost(t, 100)
	j := h.copyFiles()
	h.Started(1, false)
	h.Describe(j, "ann", nil, "")
	h.write(1, "model", 1)
	h.must(h.Create(t.Context(), j))
	h.generation.Add(1)
	h.must(h.Create(t.Context(), Job{Cluster: "c", Number: 1})) // a download, if the backup has the job
	h.want("j-1")
	h.must(h.Create(t.Context(), j))
	h.must(h.Create(t.Context(), j))
	h.want("j-1 old")
	h.wantUnfetched("1::1")
}

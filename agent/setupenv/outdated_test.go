package setupenv

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestABuildReplacesOnlyOutdatedFilesOfEarlierJobs(t *testing.T) {
	const replaced, retained = `setup's version of "k.so", because`, `earlier run's version of "k.so"`
	written := time.Now().Add(-time.Hour) // when an earlier job wrote k.so
	before, after := written.Add(-time.Minute), written.Add(time.Minute)
	for name, c := range map[string]struct {
		cached       []string  // the versions of k.c that the host had built by then; it is now "new"
		edited       time.Time // the modification time of k.c
		env          []string
		plain        bool // no --mirror, as with --from
		want, reason string
	}{
		"edited":                   {cached: []string{"old"}, edited: after, want: "new", reason: replaced},
		"edited, on another host":  {edited: after, want: "new", reason: replaced},
		"edited while the job ran": {cached: []string{"old"}, edited: before, want: "new", reason: replaced},
		"passed by --from":         {cached: []string{"old"}, edited: before, plain: true, want: "new", reason: replaced},
		"reverted":                 {cached: []string{"new", "old"}, edited: after, want: "new", reason: replaced},
		"other compiler flags":     {cached: []string{"new"}, edited: before, env: []string{"CFLAGS=-g"}, want: "new-g", reason: replaced},
		"older cached build":       {cached: []string{"old", "new"}, edited: before, want: "job"},
		"unedited, on a new host":  {edited: before, want: "job", reason: retained},
		"unaffected by the change": {cached: []string{"new"}, edited: after, env: []string{"PIP_X=1"}, want: "job", reason: retained},
		"own earlier attempt":      {cached: []string{"old"}, edited: before, env: []string{attemptEnv + "=2"}, want: "job", reason: retained},
		"source dated in future":   {cached: []string{"new"}, edited: written.AddDate(1, 0, 0), want: "job"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newHost(t)
			store, err := Open(h.store)
			must(t, err)
			defer store.Close()
			p := Plan{Text: `printf %s "$(cat k.c)$CFLAGS" >k.so`, Project: "p"}
			if c.plain {
				p.Project = ""
			}
			for _, source := range c.cached {
				h.want(h.command(p, submitted{"k.c": source}, "cat k.so"), source, "built")
			}
			for _, b := range store.builds("") {
				must(t, store.root.Chtimes(filepath.Join(b.name, builtFile), before, before))
			}
			cmd := h.command(p, submitted{"k.c": "new", "k.so": "job"}, "cat k.so", c.env...)
			must(t, store.SetSubmitted(filepath.Base(cmd.Dir), [][]byte{[]byte("k.c")}))
			must(t, os.Chtimes(filepath.Join(cmd.Dir, "k.c"), c.edited, c.edited))
			must(t, os.Chtimes(filepath.Join(cmd.Dir, "k.so"), written, written))
			h.want(cmd, c.want, c.reason)
		})
	}
}

func TestANewHostKeepsWeightsThatAJobFineTuned(t *testing.T) {
	h := newHost(t)
	store, err := Open(h.store)
	must(t, err)
	defer store.Close()
	cmd := h.command(Plan{Text: "cat list >weights.pt", Project: "p"}, submitted{"list": "base", "weights.pt": "tuned"}, "cat weights.pt")
	must(t, store.SetSubmitted(filepath.Base(cmd.Dir), [][]byte{[]byte("list")}))
	tuned, edited := time.Now().Add(-time.Hour), time.Now().Add(-time.Minute)
	must(t, os.Chtimes(filepath.Join(cmd.Dir, "weights.pt"), tuned, tuned))
	must(t, os.Chtimes(filepath.Join(cmd.Dir, "list"), edited, edited))
	h.want(cmd, "tuned", "earlier run's version")
}

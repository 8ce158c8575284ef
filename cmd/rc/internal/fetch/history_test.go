package fetch

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/mirror"
	"rcd/internal/testing/seed"
	"rcd/internal/text/slashpath"
)

var randomNames = []string{"code", "top.db", "out/a", "out/b", "out/c", "out/runs/a", "logs/a", "logs/b"}

// history is a project with random edits, jobs and fetches. Each text is written once, and begins
// with "j" if a job wrote it.
type history struct {
	*project
	*rand.Rand
	runs    []*run
	tracked map[string]bool
	// settled contains the folders of each job that were in place once, or that the user discarded.
	settled map[*run]map[string]bool
	seen    map[string]int // how often each situation has occurred
}

var streams = flag.Uint64("fetch.streams", 40, "number of random histories")

func TestNothingIsLostOrMixed(t *testing.T) {
	seen := map[string]int{}
	first := seed.Of(t)
	for stream := range *streams {
		h := &history{project: newMirror(t), Rand: rand.New(rand.NewPCG(first, stream)), settled: map[*run]map[string]bool{}, seen: seen}
		if stream%3 == 0 { // git makes a history several times slower
			h.tracked = map[string]bool{}
			h.shell("git init -q --template=")
		}
		for step := range 60 {
			h.step(step)
			if t.Failed() {
				t.Fatalf("stream %d, step %d: the project has %v", stream, step, h.contents())
			}
		}
	}
	t.Log(seen)
	for _, situation := range []string{"renamed", "trashed", "trashed after a failure", "displaced", "partial", "tracked file spared", "lost attempt", "warned"} {
		if seen[situation] == 0 && *streams >= 40 {
			t.Errorf("too little coverage: %q never occurred", situation)
		}
	}
}

func (h *history) anyName() string { return randomNames[h.IntN(len(randomNames))] }

func (h *history) step(step int) {
	name := h.anyName()
	switch h.IntN(16) {
	case 0:
		h.write(name, fmt.Sprint("user", step))
	case 1:
		h.remove([]string{name, "out", "logs"}[h.IntN(3)])
	case 2:
		h.rename(name, []string{"a", "b", "c", "baseline"}[h.IntN(4)])
	case 3:
		if h.tracked != nil && h.contents()[name] != "" {
			h.shell("git add -f " + name)
			h.tracked[name] = true
		}
	case 4, 5, 6, 7:
		h.submit(step)
	default:
		if len(h.runs) > 0 {
			h.fetchAndCheck(h.runs[max(len(h.runs)-1-h.IntN(3), 0)])
		}
	}
}

func (h *history) remove(name string) {
	must(h.t, os.RemoveAll(filepath.Join(h.dir, name)))
	for _, r := range h.runs { // deleting a folder means starting over
		h.settled[r][name] = true
	}
}

// rename moves an output within its directory.
func (h *history) rename(from, to string) {
	to = path.Join(path.Dir(from), to)
	here := h.contents()
	isOutput := strings.HasPrefix(here[from], "j") && !h.tracked[from]
	if isOutput && here[to] == "" && path.Dir(from) != "." {
		must(h.t, os.Rename(filepath.Join(h.dir, from), filepath.Join(h.dir, to)))
		h.seen["renamed"]++
	}
}

func (h *history) submit(step int) {
	r := h.start(step)
	if r == nil {
		return
	}
	for name, text := range h.contents() {
		if strings.HasPrefix(text, "j") && !strings.HasPrefix(name, "j-") && r.given[name] != text {
			h.t.Errorf("the output %s was not sent", name)
		}
	}
	h.checkWarnings(r)
	outcome := h.IntN(6)
	r.failed, r.lost = outcome <= 1, outcome == 0
	for i, name := range randomNames {
		if choice := h.IntN(5); choice < 2 {
			// A fetch recognizes a file by its size and time, and here all files of a job share one time.
			r.wrote[name] = fmt.Sprint("j", step, ".", i, strings.Repeat("_", i))
		} else if choice == 2 && r.given[name] != "" {
			r.deleted = append(r.deleted, name)
		}
	}
	h.runs = append(h.runs, r)
	h.settled[r] = map[string]bool{}
}

// checkWarnings requires a warning about each earlier job whose files the new one lacks.
func (h *history) checkWarnings(next *run) {
	for _, r := range h.runs {
		for name, text := range r.wrote {
			if next.given[name] == text || h.settled[r][mirror.FolderOf(name, false)] {
				continue
			}
			if strings.Contains(next.warnings, "rc fetch "+r.job.ID+" --force") {
				h.seen["warned"]++
			} else if !slices.Contains(next.unfetched, r.job.ID) {
				h.t.Errorf("%s gets %s=%q instead of the version of %s, without a warning", next.job.ID, name, next.given[name], r.job.ID)
			}
		}
	}
}

func (h *history) fetchAndCheck(r *run) {
	before, scope, whole := h.contents(), ".", false
	var report *Report
	switch h.IntN(9) {
	case 0:
		report = r.fetch(cutOff)
	case 1:
		report = r.fetch(tooLarge)
	case 2:
		scope = []string{"out/runs", "out/a", "logs"}[h.IntN(3)]
		report = r.fetch(only(scope))
		h.seen["partial"]++
	case 3, 4:
		report, whole = r.fetch(forced), true
		if len(report.Diverted) > 0 {
			h.t.Errorf("--force left %+v", report.Diverted)
		}
	default:
		report, whole = r.fetch(), true
	}
	after := h.contents()
	h.checkLosses(r, report, before, after)
	changed, incomplete := map[string]bool{}, map[string]bool{}
	for _, name := range randomNames {
		if before[name] != after[name] {
			changed[mirror.FolderOf(name, false)] = true
			if !slashpath.WithinRelative(name, scope) {
				h.t.Errorf("fetching %s changed %s", scope, name)
			}
		}
	}
	for name, text := range r.wrote {
		folder := mirror.FolderOf(name, false)
		incomplete[folder] = incomplete[folder] || after[name] != text
		if changed[folder] && after[name] != text && slashpath.WithinRelative(name, scope) {
			h.t.Errorf("%s changed a folder without %s", r.job.ID, name)
		}
		arrived := slices.Contains(slices.Collect(maps.Values(after)), text)
		if whole && !arrived && !r.fromRecord {
			h.t.Errorf("%s of %s has not arrived", name, r.job.ID)
		}
	}
	for folder := range incomplete {
		h.settled[r][folder] = h.settled[r][folder] || !incomplete[folder]
	}
}

// checkLosses requires that each file still exists somewhere, unless the job had it and overwrote it.
func (h *history) checkLosses(r *run, report *Report, before, after map[string]string) {
	for name, text := range before {
		deleted := r.given[name] == text && slices.Contains(r.deleted, name)
		isOwn := slices.Contains(slices.Collect(maps.Values(r.wrote)), text)
		switch {
		case after[name] == text:
			if deleted && h.tracked[name] {
				h.seen["tracked file spared"]++
			}
			if deleted && r.lost {
				h.seen["lost attempt"]++
			}
		case report.DisplacedTo != "" && h.read(report.DisplacedTo, name) == text:
			h.seen["displaced"]++
		case report.Trash != "" && h.read(report.Trash, name) == text:
			if !deleted || r.lost || h.tracked[name] || !strings.HasPrefix(text, "j") {
				h.t.Errorf("%s deleted %s=%s", r.job.ID, name, text)
			}
			h.seen["trashed"]++
			if r.failed {
				h.seen["trashed after a failure"]++
			}
		case r.given[name] == text && after[name] != "" && after[name] == r.wrote[name]:
		case isOwn && slices.Contains(slices.Collect(maps.Values(after)), text):
		default:
			h.t.Errorf("%s lost %s=%s", r.job.ID, name, text)
		}
	}
}

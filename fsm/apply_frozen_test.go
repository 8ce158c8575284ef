package fsm

import (
	"bytes"
	"compress/gzip"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/base"
)

// frozenFolder has a file for each released commit, which scripts/freeze-logs has written with the
// code of that commit. The file contains the logs of its stories, tests and random streams:
//
//	release COMMIT LEVEL       the first line
//	log TEST#N LEVEL           begins the log of a new cluster, which ends at this feature level
//	INDEX TERM ENTRY DIGEST    an entry in hexadecimal, and the first 8 digits of the digest after it
const frozenFolder = "testdata/frozen"

var frozenStep = flag.Int("fsm.frozen-step", 1, "replay only every Nth frozen log")

// frozenRelease is a file in frozenFolder.
type frozenRelease struct {
	commit string
	level  uint32
	logs   []releasedLog
}

type releasedLog struct {
	name  string
	level uint32
	lines []string
}

// TestTheFrozenLogsOfEachReleaseGiveTheirDigests: at a released feature level, an entry has the same
// effect as in the release (law 5). The test does not need the history of the repository.
//
// If a digest differs, make the change depend on a feature level above that of every release.
func TestTheFrozenLogsOfEachReleaseGiveTheirDigests(t *testing.T) {
	commits, err := base.Released()
	if err != nil {
		t.Fatal(err)
	}
	for _, commit := range commits {
		t.Run(fmt.Sprintf("%.8s", commit), func(t *testing.T) {
			t.Parallel()
			release := readFrozen(t, commit)
			atItsLevel := 0
			for i, l := range release.logs {
				if l.level == release.level {
					atItsLevel++
				}
				if i%*frozenStep != 0 {
					continue
				}
				if err := l.replay(t); err != nil {
					t.Errorf("log %s of level %d: %v", l.name, l.level, err)
				}
			}
			if atItsLevel < 100 { // each release has more stories and tests
				t.Errorf("%d logs reach level %d, want at least 100", atItsLevel, release.level)
			}
		})
	}
}

// replay applies the log to a new machine, and restores a snapshot of the result. It returns the
// first difference from the release.
func (l releasedLog) replay(t *testing.T) error {
	m := New(Options{})
	for _, line := range l.lines {
		index, term, data, want := entryOf(t, line)
		_, events, err := m.Apply(index, term, data)
		if err != nil {
			return err
		}
		if got := m.Digest().String()[:8]; got != want {
			return fmt.Errorf("the digest at index %d is %s, and %s in the release; events: %+v", index, got, want, events)
		}
	}
	if got := m.View().FeatureLevel(); got != l.level {
		return fmt.Errorf("it ends at level %d", got)
	}
	// Some rules of a level apply only to a scheduler that is built from rows.
	var snapshot bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&snapshot); err != nil {
		return err
	}
	return m.Restore(&snapshot)
}

func readFrozen(t *testing.T, commit string) frozenRelease {
	t.Helper()
	packed, err := os.ReadFile(filepath.Join(frozenFolder, fmt.Sprintf("%.8s.txt.gz", commit)))
	if err != nil {
		t.Fatalf("a released commit needs frozen logs (%v); run: ./scripts/freeze-logs %.8s", err, commit)
	}
	in, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(in)
	if err != nil {
		t.Fatal(err)
	}
	parts := strings.Split(strings.TrimSpace(string(text)), "\nlog ")
	var release frozenRelease
	if _, err := fmt.Sscanf(parts[0], "release %s %d", &release.commit, &release.level); err != nil || release.commit != commit {
		t.Fatalf("the file begins with %.80q, want the release %s", parts[0], commit)
	}
	for _, part := range parts[1:] {
		lines := strings.Split(part, "\n")
		l := releasedLog{lines: lines[1:]}
		if _, err := fmt.Sscan(lines[0], &l.name, &l.level); err != nil {
			t.Fatalf("log %q: %v", lines[0], err)
		}
		release.logs = append(release.logs, l)
	}
	return release
}

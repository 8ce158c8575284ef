package volume

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"rcd/filecopy"
	"rcd/internal/files/volumedir"
)

// jobOf parses words: NAME=DIGIT is a version of a file, -NAME a deletion, and <ID an ancestor.
func jobOf(id, words string) *jobResults {
	j := &jobResults{id: id, ancestors: map[string]bool{}, files: map[string]resultFile{}}
	for word := range strings.FieldsSeq(words) {
		name, version, _ := strings.Cut(word, "=")
		switch word[0] {
		case '-':
			j.deleted = append(j.deleted, word[1:])
		case '<':
			j.ancestors[word[1:]] = true
		default:
			j.files[name] = resultFile{VolumeEntry: filecopy.VolumeEntry{Size: int64(version[0] - '0')}}
		}
	}
	return j
}

func TestASeedGetsTheNewestVersionsOrReportsAConflict(t *testing.T) {
	// Jobs were sent version 0 of a local file, and no other.
	for _, c := range []struct{ local, jobs, want string }{
		{"last=0 notes=7", "last=1", "last=1@j1 notes=7"},
		{"old=0", "-old a=1 last=1 best=1; <j1 -a b=2 last=2", "b=2@j2 best=1@j1 last=2@j2"},
		{"log=1", "log=1; <j1 log=2", "log=2@j2"},
		{"log=2", "log=1; <j1 log=2", "log=2"},
		{"", "run1/w=1; run2/w=2", "run1/w=1@j1 run2/w=2@j2"},
		{"", "x/w=1; <j1 -x/w x=2", "x=2@j2"},
		{"", "last=1; last=2", "last=2@j2 {last j2 j1}"},
		{"", "last=1; <j1 last=2; <j1 last=3", "last=3@j3 {last j3 j2}"},
		{"", "a=1; <j1 -a b=2; a=3", "a=3@j3 b=2@j2 {a j3 j2}"},
		{"a=7", "a=1; <j1 b=2", "a=1@j1 b=2@j2 {a j2 }"},
		{"last=0", "last=1; -last", "{last j2 j1}"},
		{"last=7", "last=1", "last=1@j1 {last j1 }"},
		{"last=7", "-last", "{last j1 }"},
		{"x/mine=7", "x=1", "x=1@j1 {x j1 }"},
		{"x=7", "x/w=1", "x/w=1@j1 {x j1 }"},
	} {
		local := filecopy.VolumeTree{}
		for name, f := range jobOf("", c.local).files {
			local[name] = f.VolumeEntry
		}
		var jobs []*jobResults
		for i, words := range strings.Split(c.jobs, ";") {
			jobs = append(jobs, jobOf(fmt.Sprint("j", i+1), words))
		}
		s := merge(local, jobs, func(_ *jobResults, name string) bool { return local[name].Size == 0 })
		var got []string
		for _, name := range slices.Sorted(maps.Keys(s.tree)) {
			word := fmt.Sprint(name, "=", s.tree[name].Size)
			if from, isResult := s.results[name]; isResult {
				word += "@" + from.job.id
			}
			got = append(got, word)
		}
		if s.conflict != nil {
			got = append(got, fmt.Sprint(*s.conflict))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestEachProjectAndPathGetsItsOwnManagedDirectory(t *testing.T) {
	seen := map[string]bool{}
	for _, identity := range []string{"one", "two"} {
		for _, name := range []string{"data", "../data", "/data", ".data", "data/raw", "data-raw", "数据", "模型", "../../.ssh", "{user}"} {
			dir := sharedDir("my: project", identity, name)
			if seen[dir] || !volumedir.IsManaged(dir) || strings.ContainsAny(dir, ": ") {
				t.Errorf("%q gets the shared or invalid directory %q", name, dir)
			}
			seen[dir] = true
		}
	}
}

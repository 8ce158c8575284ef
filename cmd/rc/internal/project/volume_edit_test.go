package project

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"rcd/cmd/rc/internal/local/volumeentry"
	"rcd/model"
)

func setVolumeIn(t *testing.T, dir, profile, name string) error {
	f, err := OpenVolumeFile(dir, profile)
	if err == nil {
		_, err = f.Set(t.Context(), VolumeEntry{model.Volume{Path: name, Hosts: []string{"a", "b"}, Dir: "{user}"}, profile})
	}
	return err
}

func TestSettingAVolumeKeepsTheRestOfTheFile(t *testing.T) {
	// NEW is the entry, and the text between « and » is added.
	cases := map[string]string{
		"defaults:\n  volume:\n  - ./out=a:x # why\n":     "defaults:\n  volume:\n  - NEW # why\n",
		"defaults: {volume: [a/out=/x, out=/x]}\n":        "defaults: {volume: [a/out=/x, \"NEW\"]}\n",
		"defaults:\n  volume: data=/d # why\n":            "defaults:\n  volume: [\"data=/d\", \"NEW\"] # why\n",
		"defaults:\n  volume:\n    - 'out='\n  gpus: 1\n": "defaults:\n  volume:\n    - 'NEW'\n  gpus: 1\n",
	}
	for _, text := range []string{
		"«defaults:\n  volume:\n    - NEW\n»",
		"# only a comment«\ndefaults:\n  volume:\n    - NEW\n»",
		"defaults: # none\n«  volume:\n    - NEW\n»",
		"\uFEFF# c\r\ndefaults:\r\n    gpus: 2 # two\r\n«    volume:\r\n      - NEW\r\n»\r\n# big\r\nprofiles: {}\r\n",
		"defaults:\n  setup: |\n    make\n\n    make all\n«  volume:\n    - NEW\n»",
		"defaults:\n\tgpus: 1\n«\tvolume:\n\t  - NEW\n»",
		"defaults:\n  volume:\n  - data=/d # why\n«  - NEW\n»  gpus: 1\n",
		"defaults:\n  volume:\n    # - data=/d\n«    - NEW\n»",
		"defaults:\n  volume: [«\"NEW\"»]\n",
		"defaults:\n  volume: [data=/d«, \"NEW\"»] # [x]\n",
		"defaults: {«volume: [\"NEW\"], »gpus: 1}\n",
		"defaults:\n  volume: [out=/d]\nprofiles:\n  big:\n    gpus: 8\n«    volume:\n      - NEW\n»  small:\n    gpus: 1\n",
	} {
		before, rest, _ := strings.Cut(text, "«")
		added, after, _ := strings.Cut(rest, "»")
		cases[before+after] = before + added + after
	}
	wide := func(text string) string { return "\xff\xfe" + strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
	cases[wide("defaults:\r\n")] = "defaults:\r\n  volume:\r\n    - out=a,b:{user}\r\n"
	dir := t.TempDir()
	file := filepath.Join(dir, FileName)
	for before, want := range cases {
		if err := os.WriteFile(file, []byte(before), 0o600); err != nil {
			t.Fatal(err)
		}
		profile := valueIf(strings.Contains(before, "big:"), "big")
		for range 2 {
			err := setVolumeIn(t, dir, profile, "out")
			if got, _ := os.ReadFile(file); err != nil || string(got) != strings.ReplaceAll(want, "NEW", "out=a,b:{user}") {
				t.Errorf("%q: got %q, %v; want %q", before, got, err, want)
			}
		}
	}
}

func TestConcurrentEditsKeepEveryVolume(t *testing.T) {
	const edits = 4
	dir := t.TempDir()
	var all sync.WaitGroup
	for i := range edits {
		all.Go(func() {
			if err := setVolumeIn(t, dir, "", fmt.Sprint("run #", i)); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
	if f, err := OpenVolumeFile(dir, ""); err != nil || len(f.Entries) != edits {
		t.Errorf("got %+v, %v; want %d entries", f, err, edits)
	}
}

func TestSettingAVolumeFollowsNoLinkOutOfTheProject(t *testing.T) {
	dir, outside := t.TempDir(), filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(outside, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(outside, filepath.Join(dir, FileName)); err != nil {
		t.Skip(err)
	}
	if setVolumeIn(t, dir, "", "out") == nil {
		t.Error("edited a file outside the project")
	}
}

func TestADeclarationCanBeWrittenAndChangedInEveryStyle(t *testing.T) {
	for _, list := range []string{"[out:outputs]", `["out:outputs"]`, "out:outputs", "\n    - out:outputs", "\n    - out: outputs"} {
		dir := tree(t, map[string]string{FileName: "defaults:\n  volume: " + list + "\n"})
		t.Setenv("HOME", filepath.Join(filepath.Dir(resolved(dir)), "home"))
		entries := func() (texts []string) {
			f, err := OpenVolumeFile(dir, "")
			if err != nil {
				t.Fatalf("%q: %v", list, err)
			}
			for _, e := range f.Entries {
				texts = append(texts, volumeentry.Text(e.Volume))
			}
			return texts
		}
		if got := entries(); !slices.Equal(got, []string{"out:outputs"}) {
			t.Errorf("%q lists %q", list, got)
		}
		f, _ := OpenVolumeFile(dir, "")
		inHome := os.Getenv("HOME") + "/data"
		for _, v := range []model.Volume{{Path: "out"}, {Path: inHome, Mode: model.VolumeReadOnly}} {
			if _, err := f.Set(t.Context(), VolumeEntry{Volume: volumeentry.Declare(v)}); err != nil {
				t.Fatalf("%q: %v", list, err)
			}
		}
		t.Setenv("HOME", "/home/bob")
		if got, want := entries(), []string{"out:rw", "/home/bob/data:ro"}; !slices.Equal(got, want) {
			t.Errorf("%q became %q, want %q", list, got, want)
		}
	}
}

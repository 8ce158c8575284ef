package diagnosis

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/localpath"
	"rcd/cmd/rc/internal/local/python"
	"rcd/model"
	"rcd/wire"
)

const (
	home = "/home/ann"
	root = home + "/yolo"
)

// machine describes the local files of a test. Paths are absolute, or relative to root. Directories
// end with a slash, or are implied by their contents.
type machine struct {
	files, ignored []string
	texts          map[string]string // more files, with their contents
	plan           python.PackagePlan
	modules        map[string]Module
}

func absolute(name string) string {
	if filepath.IsAbs(name) {
		return filepath.Clean(name)
	}
	return filepath.Join(root, name)
}

// diagnose calls Diagnose until it has asked for all the paths that it needs.
func (m machine) diagnose(f Facts) Diagnosis {
	files, hasPython := map[string]File{}, map[string]bool{}
	for _, name := range slices.Concat(m.files, m.ignored, slices.Collect(maps.Keys(m.texts))) {
		full := absolute(name)
		files[full] = File{Exists: true, IsDir: strings.HasSuffix(name, "/")}
		if filepath.Ext(name) == ".py" {
			hasPython[filepath.Dir(full)] = true
		}
		for dir := full; dir != "/"; {
			dir = filepath.Dir(dir)
			files[dir] = File{Exists: true, IsDir: true}
		}
	}
	maps.Copy(files, f.Files)
	f.Files, f.Ignored, f.HasPython = map[string]File{}, map[string]bool{}, map[string]bool{}
	f.Texts, f.Plans, f.Modules = map[string]string{}, map[string]python.PackagePlan{root: m.plan}, map[string]Module{}
	for {
		d, unknown := Diagnose(f)
		if unknown.isEmpty() {
			return d
		}
		for _, name := range unknown.Files {
			f.Files[name] = files[name]
		}
		for _, name := range unknown.Ignored {
			f.Ignored[name] = slices.ContainsFunc(m.ignored, func(ignored string) bool { return localpath.Within(name, absolute(ignored)) })
		}
		for _, name := range unknown.Texts {
			f.Texts[name] = m.texts[strings.TrimPrefix(name, root+"/")]
		}
		for _, name := range unknown.Modules {
			f.Modules[name] = m.modules[name]
		}
		for _, dir := range unknown.HasPython {
			f.HasPython[dir] = hasPython[dir]
		}
	}
}

// failed returns the facts about a job that exited with 1, in a project where the user has run rc init.
func failed(command, log string) Facts {
	return Facts{Log: log, Root: root, Here: root, Home: home, Job: &wire.Job{
		ID: "j-3", Command: []string{"sh", "-c", command}, State: model.JobFailed.String(), Code: model.EndExited.String(), ExitCode: new(1),
		Bundle: &wire.Bundle{}, Mirror: &model.Mirror{Path: root, Home: home}, Directory: "/jobs/3",
	}}
}

// summary returns the cause of a diagnosis and the path that it blames, or "".
func summary(d Diagnosis) string {
	return strings.TrimSpace(string(d.Cause) + " " + cmp.Or(d.Volume.Path, d.MountPoint, d.Path))
}

func TestAMountIsBlamedOnlyForErrorsAboutItsPaths(t *testing.T) {
	for line, want := range map[string]string{
		"OSError: [Errno 30] Read-only file system: '/home/ann/yolo/data/train/tmp a'": "read-only volume data",
		"touch: cannot touch '../data/x': Read-only file system":                       "read-only volume data",
		"sh: 1: cannot create /jobs/3/data/x: Read-only file system":                   "read-only volume data",
		"Error: Read-only file system (os error 30)":                                   "read-only volume data",
		"mkdir: cannot create directory '/usr/x': Read-only file system":               "",
		"cat: ../data/x: No such file or directory":                                    "",
		"cat: ../out/checkpoint-9/tag: No such file or directory":                      "empty outputs out",
		"OSError: Incorrect path_or_model_id: '../out/checkpoint-7'.":                  "empty outputs out",
		"ValueError: cannot encode the plot for ../out/loss.png":                       "",
		"cat: ../cache/x: No such file or directory":                                   "",
		"cat: out/x: No such file or directory":                                        "",
	} {
		f := failed("train", line)
		f.Job.Cwd, f.Job.VolumeSubdir = "src", "a-2/j-3"
		f.Job.Volumes = model.Volumes{{Path: "out", Mode: model.VolumeOutputs}, {Path: "data", Mode: model.VolumeReadOnly}, {Path: "cache"}}
		if got := summary(machine{files: []string{"out/checkpoint-7/"}}.diagnose(f)); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

func TestAnErrorAboutALocalPathExplainsWhyTheJobLacksIt(t *testing.T) {
	m := machine{
		files:   []string{"train.py", "../datasets/coco/images/", "../mounted/x", "../.ssh/id_rsa", "../notes.txt", "/etc/hosts", "/mnt/sets/a.csv"},
		ignored: []string{"data/labels.csv", "images/", "venv/", "venv/pyvenv.cfg", "venv/bin/python"},
	}
	for line, want := range map[string]string{
		"cat: data/labels.csv: No such file or directory":                     "ignored path data/labels.csv",
		"OSError: No such file or directory: '/jobs/3/data/labels.csv'":       "ignored path data/labels.csv",
		"FileNotFoundError: Couldn't find any class folder in images.":        "ignored path images",
		"ls: cannot access 'images/*.jpg': No such file or directory":         "ignored path images",
		"sh: 1: venv/bin/python: not found":                                   "local environment venv",
		"error: the data was not found":                                       "",
		"cat: train.py: No such file or directory":                            "",
		"ls: cannot access '../datasets/coco/images': No such file":           "outside path ../datasets",
		"ls: cannot access '/home/ann/datasets/coco/images': No such file":    "outside path ../datasets",
		"cat: /mnt/sets/a.csv: Permission denied":                             "outside path /mnt/sets",
		"cat: ../absent/x: No such file or directory":                         "",
		"cat: ../mounted/x: No such file or directory":                        "",
		"cat: /home/ann/mounted/x: No such file or directory":                 "",
		"cat: ../.ssh/id_rsa: No such file or directory":                      "",
		"cat: ../notes.txt: No such file or directory":                        "",
		"cat: /etc/hosts: No such file or directory":                          "",
		"mkdir: cannot create directory '../new': Read-only file system":      "read-only parent ../new",
		"touch: cannot touch '../new.txt': Read-only file system":             "",
		"mkdir: cannot create directory '/mnt/sets/b': Read-only file system": "",
	} {
		f := failed("train", line)
		f.Job.Volumes = model.Volumes{{Path: "../mounted"}}
		if got := summary(m.diagnose(f)); got != want {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
	f := failed("train", "mkdir: cannot create directory '../new': Read-only file system")
	f.Job.Mirror.Home = ""
	if got := m.diagnose(f); got.Cause != ReadOnlyHome {
		t.Errorf("without --mirror-home: got %+v, want %q", got, ReadOnlyHome)
	}
}

func TestTheJobsOwnEnvironmentIsNotAnIgnoredPath(t *testing.T) {
	f := failed("python -m pytest", root+"/.venv/bin/python: No module named pytest")
	f.Job.Setup = "uv sync"
	m := machine{ignored: []string{".venv/", ".venv/pyvenv.cfg", ".venv/bin/python"}}
	if got := m.diagnose(f); got.Cause != Packages {
		t.Errorf("got %+v, want %q", got, Packages)
	}
}

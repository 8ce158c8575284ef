package diagnosis

import (
	"strings"
	"testing"
)

func TestAJobWithoutItsFilesTeachesInitUnlessThereAreDefaults(t *testing.T) {
	const again = "rc again j-3 --sync ."
	for _, c := range []struct {
		name, files string
		change      func(*Facts)
		want        string
	}{
		{"a script", "train.py", func(*Facts) {}, initStep},
		{"packages", "train.py requirements.txt", func(*Facts) {}, initStep},
		{"an error without the path", "train.py", func(f *Facts) { f.Log = "" }, initStep},
		{"an absolute path", "train.py", func(f *Facts) {
			f.Job.Command, f.Log = []string{"cat", root + "/train.py"}, "cat: "+root+"/train.py: not found"
		}, initStep},
		{"a hold", "train.py", func(f *Facts) { f.Job.Hold = "j-1" }, initStep},
		{"--cwd", "train.py", func(f *Facts) { f.Job.Cwd = "/" }, initStep + " without --cwd"},
		{"a missing interpreter", "train.py requirements.txt", func(f *Facts) { f.Job.ProgramMissing = true }, initStep},
		{"an image", "train.py", func(f *Facts) { f.Job.Image = "torch" }, initStep},
		{"an image with the packages", "train.py requirements.txt", func(f *Facts) { f.Job.Image = "torch" }, again},
		{"defaults", "train.py", func(f *Facts) { f.HasDefaults = true }, again},
		{"the home", "../train.py", func(f *Facts) { f.Here, f.HasDefaults = home, true }, "change to a project directory"},
	} {
		f := failed("python train.py", "python: can't open file 'train.py'")
		f.Root, f.Job.Bundle, f.Job.Mirror = "", nil, nil
		c.change(&f)
		got := machine{files: strings.Fields(c.files)}.diagnose(f).Advice.String()
		if !strings.Contains(got, c.want) || strings.Contains(got, "--sync") != (c.want == again) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

package diagnosis

import (
	"strings"
	"testing"
)

func TestInitIsAdvisedForAProjectWithPackagesAndNoDefaults(t *testing.T) {
	for _, c := range []struct{ files, image, want string }{
		{"train.py", "", "rc again j-3 --sync ."},
		{"train.py requirements.txt", "", "rc init"},
		{"train.py requirements.txt", "torch", "rc again j-3 --sync ."},
		{"train.py requirements.txt .rc.yaml", "", "rc again j-3 --sync ."},
	} {
		f := failed("python train.py", "python: can't open file 'train.py'")
		f.Root, f.Job.Bundle, f.Job.Mirror, f.Job.Image = "", nil, nil, c.image
		if got := (machine{files: strings.Fields(c.files)}).diagnose(f).Advice; !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

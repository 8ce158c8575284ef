package shim

import (
	"strings"
	"testing"
)

func TestOnlyWordsThatMayBeFilesAreSearchedInAnImage(t *testing.T) {
	for line, want := range map[string]string{
		"./start.sh":                             "./start.sh",
		"python3.12 train.py --lr 0.1 --seed=1":  "train.py",
		"sh -c 'python run.py --conf=etc/a;ls'":  "run.py etc/a",
		"python -m app.main https://example.org": "app.py app",
		"npm start":                              "package.json",
		"nvidia-smi -L /data/x.py /application":  "",
	} {
		if files, usesOwn := suspects([]string{line}, "/app", false); strings.Join(files, " ") != want || usesOwn {
			t.Errorf("%s: %q, %v; want %q", line, files, usesOwn, want)
		}
	}
}

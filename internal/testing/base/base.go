package base

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Each runs a subtest for the base and for each released commit, in which file returns a file of that
// commit. It skips a commit that this copy of the repository does not contain.
func Each(t *testing.T, test func(t *testing.T, file func(path string) string)) {
	root, errRoot := Root()
	oldest, errOldest := Oldest()
	released, errReleased := Released()
	if err := cmp.Or(errRoot, errOldest, errReleased); err != nil {
		t.Fatal(err)
	}
	for _, commit := range append([]string{oldest}, released...) {
		t.Run(fmt.Sprintf("%.8s", commit), func(t *testing.T) {
			if err := hasCommit(root, commit); err != nil {
				t.Skip(err)
			}
			test(t, func(path string) string {
				text, err := git(root, "show", commit+":"+path)
				if err != nil {
					t.Fatal(err)
				}
				return text
			})
		})
	}
}

// Oldest returns the commit of the base build. It does not need the history of the repository.
func Oldest() (string, error) {
	root, err := Root()
	if err != nil {
		return "", err
	}
	text, err := os.ReadFile(filepath.Join(root, "scripts/compat-base"))
	return strings.TrimSpace(string(text)), err
}

func git(dir string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-C", dir}, args...)...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w %s", args[0], err, strings.TrimSpace(stderr.String()))
	}
	return string(out), nil
}

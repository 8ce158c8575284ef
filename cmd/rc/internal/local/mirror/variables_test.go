package mirror

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/files/worktree"
)

func TestOnlyVariablesThatTheJobWouldReadAreNamed(t *testing.T) {
	tree := &worktree.Tree{Dir: t.TempDir()}
	for name, code := range map[string]string{
		"train.py":  `os.environ["LR"], os.getenv('SEED'), os.environ.get("HOME"), os.environ.get("SENT"), "DEBUG" in os.environ, print("WORD")`,
		"run.sh":    `echo ${EPOCHS:-1} $PATH $USER $WORDS`,
		"conf.yaml": `data: ${oc.env:DATA}`,
		"README.md": `os.getenv("WORD")`,
	} {
		if err := os.WriteFile(filepath.Join(tree.Dir, name), []byte(code), 0o600); err != nil {
			t.Fatal(err)
		}
		tree.Entries = append(tree.Entries, worktree.Entry{Path: name})
	}
	environ := strings.Fields("LR=1 SEED=1 HOME=/h SENT=1 DEBUG= WORD=1 EPOCHS=2 PATH=/bin USER=ann DATA=/d WANDB_MODE=offline HF_HOME=/c HF_HUB_CACHE=/c")
	const want = "DATA DEBUG EPOCHS LR SEED WANDB_MODE"
	if got := strings.Join(UnsentVariables(tree, environ, map[string]string{"SENT": "2"}), " "); got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

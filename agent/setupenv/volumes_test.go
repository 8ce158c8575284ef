package setupenv

import (
	"path/filepath"
	"testing"
)

func TestASetupNeitherReadsNorWritesVolumes(t *testing.T) {
	h := newHost(t)
	p := Plan{Text: `ls >"$RC_ENV/seen"; mkdir -p data; echo built >data/set; echo built >data/new`, Volumes: []string{"data"}}
	files := submitted{"data/set": "mine", "database": ""}
	h.want(h.command(p, files, `cat "$RC_ENV/seen" data/*`), "database\nmine", "cannot write to volumes")
}

func TestASetupDoesNotFollowLinksIntoVolumes(t *testing.T) {
	h := newHost(t)
	store, err := Open(h.store)
	must(t, err)
	defer store.Close()
	p := Plan{Text: "mkdir -p build/lib; echo built >build/lib/k.so", Volumes: []string{"out"}}
	cmd := h.command(p, submitted{"k.c": "", "out/model": "", "build": "->out"}, "ls out")
	must(t, store.SetSubmitted(filepath.Base(cmd.Dir), [][]byte{[]byte("k.c")}))
	h.want(cmd, "model\n", "cannot write to volumes")
}

package exe

import (
	"os/exec"
	"path/filepath"
	"sync"
	"testing"
)

func TestAProgramCanBeRunAtOnce(t *testing.T) {
	var all sync.WaitGroup
	for range 8 { // each starts processes while the others write
		all.Go(func() {
			path := filepath.Join(t.TempDir(), "program")
			for range 100 {
				if err := Write(path, "#!/bin/sh\n"); err != nil {
					t.Error(err)
				}
				if err := exec.Command(path).Run(); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

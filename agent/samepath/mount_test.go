package samepath

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestALinkCannotRedirectAMount(t *testing.T) {
	top := t.TempDir()
	if err := errors.Join(os.MkdirAll(top+"/system/sub", 0o755), os.Symlink("system", top+"/link")); err != nil {
		t.Fatal(err)
	}
	for _, point := range []string{"/link", "/link/sub"} {
		// The source is missing, so a failing test mounts nothing either.
		if err := attach(top+"/missing", top+point, unix.MS_BIND); !errors.Is(err, unix.ENOTDIR) {
			t.Errorf("%s: got %v, want ENOTDIR", point, err)
		}
	}
}

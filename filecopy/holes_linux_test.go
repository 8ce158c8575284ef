package filecopy

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestHolesStayHoles(t *testing.T) {
	zeros := strings.Repeat("\x00", 4<<20)
	for way := range both {
		from, to := filepath.Join(t.TempDir(), "buffer"), filepath.Join(t.TempDir(), "buffer")
		text := zeros + "middle" + zeros
		for range 2 { // the second copy continues the first
			write(t, from, text, 0o644)
			mustCopy(t, way, from, to, Options{})
			if got, err := os.ReadFile(to); err != nil || string(got) != text {
				t.Fatalf("%s: the copy differs, with %d of %d bytes: %v", way, len(got), len(text), err)
			}
			var stat syscall.Stat_t
			if err := syscall.Stat(to, &stat); err != nil || stat.Blocks*512 > 1<<20 {
				t.Errorf("%s: the copy takes %d bytes: %v", way, stat.Blocks*512, err)
			}
			text += "end" + zeros
		}
	}
}

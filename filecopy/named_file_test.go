package filecopy

import (
	"os"
	"strings"
	"testing"
	"time"
)

// A write through a memory map can leave a file's size and time unchanged.
func TestADownloadOfOneFileComparesItsContents(t *testing.T) {
	for _, size := range []int{10, 2 * minKept} {
		src, local := t.TempDir()+"/weights", t.TempDir()+"/weights"
		store := func(letter string) string {
			text := strings.Repeat(letter, size)
			write(t, src, text, 0o644)
			if err := os.Chtimes(src, time.Time{}, time.Unix(1e9, 0)); err != nil {
				t.Fatal(err)
			}
			return text
		}
		early := store("a")
		mustCopy(t, "pull", src, local, Options{})
		if r := mustCopy(t, "pull", src, local, Options{}); r.Sent != 0 {
			t.Errorf("%d bytes of an unchanged file were sent again", r.Sent)
		}

		final := store("b")
		if r := mustCopy(t, "pull", src, local, Options{NoClobber: true}); r.Kept != 1 {
			t.Errorf("NoClobber reported %d different files, want 1", r.Kept)
		}
		wantText(t, local, early)
		mustCopy(t, "pull", src, local, Options{})
		wantText(t, local, final)
	}
}

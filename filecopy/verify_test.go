package filecopy

import (
	"os"
	"testing"
	"time"
)

func TestVerifyFindsAChangeWithTheSameSizeAndTime(t *testing.T) {
	src, dst := t.TempDir(), t.TempDir()
	for file, text := range map[string]string{src + "/map": "new", dst + "/map": "old"} {
		write(t, file, text, 0o644)
		if err := os.Chtimes(file, time.Unix(1000, 0), time.Unix(1000, 0)); err != nil {
			t.Fatal(err)
		}
	}
	mustCopy(t, "pull", src+"/", dst, Options{})
	wantText(t, dst+"/map", "old")
	mustCopy(t, "pull", src+"/", dst, Options{Verify: true})
	wantText(t, dst+"/map", "new")
}

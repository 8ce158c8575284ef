package admin

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestACopyIsAdvisedOnlyWhileTheHostStays(t *testing.T) {
	list := []wire.UnstoredResults{{JobID: "j-1", Submitter: "ann"}}
	for _, retiring := range []bool{false, true} {
		text := strings.Join(UnstoredLines("box", list, "", retiring), "\n")
		if !strings.Contains(text, "ann's job j-1") || strings.Contains(text, "rc cp") == retiring {
			t.Errorf("retiring: %t:\n%s", retiring, text)
		}
		if !retiring && !strings.HasSuffix(text, "rc cp --no-clobber j-1:. j-1") {
			t.Errorf("want a copy that keeps the local files in j-1:\n%s", text)
		}
	}
}

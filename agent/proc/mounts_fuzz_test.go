package proc

import (
	"fmt"
	"strings"
	"testing"
)

// FuzzHidePID checks that the last mount on /proc decides, whatever its source and the other
// mounts are. A scan that overlooks hidepid would report running processes as gone.
func FuzzHidePID(f *testing.F) {
	f.Add("1 1 0:4 / /proc rw - proc proc rw,hidepid=2", "proc", "/sys", false)
	f.Add("", "my proc", " - x", true)
	f.Add("", "", "/sys", true)
	f.Add("", "proc", "\u00a0", true)
	escaper := strings.NewReplacer(" ", `\040`, "\t", `\011`, "\n", `\012`, `\`, `\134`)
	f.Fuzz(func(t *testing.T, before, source, suffix string, hides bool) {
		option, want := "off", ""
		if hides {
			option, want = "invisible", "invisible"
		}
		mounts := fmt.Sprintf("%s\n2 1 0:5 / /proc rw shared:2 - proc %s rw,hidepid=%s\n", before, escaper.Replace(source), option)
		if suffix != "" {
			mounts += fmt.Sprintf("3 2 0:6 / /proc%s rw - tmpfs none rw\n", escaper.Replace(suffix))
		}
		if got := hidePID(mounts); got != want {
			t.Fatalf("%q: got %q, want %q", mounts, got, want)
		}
	})
}

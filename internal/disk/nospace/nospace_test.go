package nospace

import "testing"

func TestTheWordsOfInstallersAreRecognized(t *testing.T) {
	for output, want := range map[string]Cause{
		"ERROR: Could not install packages due to an OSError: [Errno 28] No space left on device": Disk,
		"ERROR: Could not install packages due to an OSError: [Errno 122] Disk quota exceeded":    Quota,
		"  ├─▶ failed to write to file `x`: No space left\n  │   on device (os\n  │   error 28)":  Disk,
		"  Caused by: Quota exceeded (os error 122)":                                              Quota,
		"NoSpaceLeftError: No space left on devices.":                                             Disk,
		"OSError: [Errno 28] Auf dem Gerät ist kein Speicherplatz mehr verfügbar":                 Disk,
		"rc: setup cannot run on this host: mkdirat env: disk quota exceeded":                     Quota,
		"No space left on device\nretrying\nDisk quota exceeded":                                  Quota,
		"HTTP error 429: Quota exceeded for requests per minute":                                  None,
		"No solution found": None,
	} {
		if got := In(output); got != want {
			t.Errorf("%q: cause %d, want %d", output, got, want)
		}
	}
}

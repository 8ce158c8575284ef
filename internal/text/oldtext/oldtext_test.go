package oldtext

import (
	"os"
	"strings"
	"testing"
)

// The texts in these tests are those of released versions. Do not adapt them to a later wording.

const (
	uuid      = "GPU-5a1c8e00-7b2d-4c3e-9f10-a1b2c3d4e5f6"
	offTheBus = "XID 79 (GPU has fallen off the bus)"
	xidFault  = offTheBus + "; GPU " + uuid + ", held by j-1"
)

func TestAnOlderFaultLosesWhatDiffersBetweenGPUs(t *testing.T) {
	for _, c := range []struct{ detail, want string }{
		{xidFault, offTheBus},
		{
			"missing card: " + uuid + " of gpu1 is gone: the driver does not list it (it was at PCI address 0000:3b:00.0); check dmesg and the card, or put a new one in its slot",
			"missing card: the GPU is gone: the driver does not list it",
		},
		{"MIG is on with no instances; create them on " + uuid + ", or turn MIG off", "MIG is on with no instances"},
		{uuid + " is already device gpu0; correct the configuration", "the GPU is already device gpu0"},
		{"fan stopped; call bob", "fan stopped; call bob"},
	} {
		if got := Cause("", c.detail); got != c.want {
			t.Errorf("%q became %q, want %q", c.detail, got, c.want)
		}
	}
}

func TestAnOlderServiceNamesWhoHasStoppedIt(t *testing.T) {
	for text, want := range map[string][2]string{
		"stopped by ann": {"ann", ""},
		`stopped by admin override (as root): "new: "v2""`: {"admin override (as root)", `new: "v2"`},
		"j-3 was killed by ann":                            {},
	} {
		if by, reason := Stop(text); [2]string{by, reason} != want {
			t.Errorf("%q: %q and %q, want %q", text, by, reason, want)
		}
	}
}

func TestSentencesLoseTheirFreeText(t *testing.T) {
	for sentence, want := range map[string]string{
		"ann submitted job j-1 (lr=3: x)":                "ann submitted job j-1",
		"ann's job j-1 ended: failed; its last line (x)": "ann's job j-1 ended",
		"ann's job j-1 now has the name x":               "ann's job j-1",
		"service qwen has failed after printing x":       "service qwen has failed",
		"box:gpu0 was taken out of service: hook said x": "box:gpu0 was taken out of service",
		"bob's job j-2 was assigned to box:gpu0":         "bob's job j-2 was assigned to box:gpu0",
	} {
		if got := Headline("", sentence); got != want {
			t.Errorf("%q became %q, want %q", sentence, got, want)
		}
	}
}

// The file has each form of sentence in the journals of 0.5.0 and 0.6.0 in jepsen/internal/stored. A bar
// marks the end of the headline.
func TestTheJournalsOfReleasesLoseTheirFreeText(t *testing.T) {
	data, err := os.ReadFile("testdata/journals.txt")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.SplitSeq(strings.TrimSpace(string(data)), "\n") {
		want, details, marked := strings.Cut(line, "|")
		if got := Headline("", want+details); got != want || !marked {
			t.Errorf("%q became %q", line, got)
		}
	}
}

package python

import "testing"

func TestRequiresPythonIsComparedByMinorVersion(t *testing.T) {
	for specifiers, want := range map[string]bool{
		">=3.9, <4": true, ">3.11": true, "<3.11.4": true, "~=3.9": true, "==3.11.*": true, "!=3.11.1": true,
		">= 3.12": false, ">=3.9,<3.11": false, "<=3.10": false, "~=3.9.0": false, "==3.10.*": false, "!=3.11.*": false,
	} {
		if got := allowsMinor(specifiers, "3.11"); got != want {
			t.Errorf("%q allows 3.11: got %v, want %v", specifiers, got, want)
		}
	}
}

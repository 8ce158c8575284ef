package model

import "testing"

func TestAUmaskLetsOnlyTheGroupWriteThatItsSubmitterChose(t *testing.T) {
	for _, c := range []struct {
		umask                     Umask
		privateGroup, sharedGroup bool
		want                      Umask
	}{
		{"002", true, true, "022"},
		{"007", true, true, "027"},
		{"002", true, false, "002"},
		{"002", false, true, "002"},
		{"000", false, true, "002"},
		{"077", true, true, "077"},
		{"", true, true, ""},
	} {
		if got := c.umask.InAccount(c.privateGroup, c.sharedGroup); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

package peruser

import (
	"fmt"
	"strings"
	"testing"
)

// Hosts keep their accounts, so these values must never change.
func TestAnIdentityAlwaysHasTheSameAccount(t *testing.T) {
	for identity, want := range map[string]string{
		"user=ann":                        "rc-ann 2025824390",
		"user=Ann":                        "rc-ann_6b1ea40 2122323136",
		"user=ann.lee":                    "rc-ann.lee 2102235144",
		"user=ann_lee":                    "rc-ann-lee_106086d 2027172589",
		"user=ann@example.org":            "rc-ann-example.org_687e5f2 2119569522",
		"user=../x:0":                     "rc-..-x-0_2c0748f 2056167183",
		"user=李":                          "rc-_0a86747 2021036487",
		"user=" + strings.Repeat("a", 29): "rc-aaaaaaaaaaaaaaaaaaaaaaaaaaaaa 2034101687",
		"user=" + strings.Repeat("a", 30): "rc-aaaaaaaaaaaaaaaaaaaaa_2ace01d 2054883997",
		"client:0123456789ab":             "rc-token_03c140e 2013937294",
	} {
		a := accountOf(identity)
		if got := fmt.Sprint(a.name, " ", a.id); got != want {
			t.Errorf("%q has the account %q, want %q", identity, got, want)
		}
	}
	if got, want := accountOf("user=ann").mark, "jobs of rc f2649875beced43f1a801828b63c8c94"; got != want {
		t.Errorf("the mark is %q, want %q", got, want)
	}
	// From Python's hashlib.pbkdf2_hmac. With a fast hash, users could guess a token from /etc/passwd.
	if got, want := accountOf("client:0123456789ab").mark, "jobs of rc 84209ec61195a928fa6f7d4a7e0b7aa7"; got != want {
		t.Errorf("the mark of a token is %q, want %q", got, want)
	}
}

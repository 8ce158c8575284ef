package yamlconf

import (
	"fmt"
	"strings"
	"testing"
)

func TestValuesAreOfferedAsTheyWereTyped(t *testing.T) {
	d, err := Parse("f", []byte("a: 1.10\nb: ['no', \"x\", 08]\nc: {d: x:1,e:2}\n"))
	if err != nil {
		t.Fatal(err)
	}
	root, err := d.Root()
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for key, value := range root.Pairs() {
		for _, item := range value.Items() {
			got = append(got, fmt.Sprintf("%d:%s=%s/%d", key.Line(), key.Text(), item.Text(), item.Quote()))
		}
		for inner := range value.Pairs() {
			got = append(got, fmt.Sprint(inner.Text(), "/", d.FollowsComma(inner)))
		}
	}
	if want := "1:a=1.10/0 2:b=no/39 2:b=x/34 2:b=08/0 3:c=/0 d/false e/true"; strings.Join(got, " ") != want {
		t.Errorf("got %q, want %s", got, want)
	}
}

func TestRootRefusesATag(t *testing.T) {
	d, err := Parse("f", []byte("a: !!str 1\nb: !mig, vram>=40G\n"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Root(); err == nil || !strings.HasPrefix(err.Error(), "f:2: ") {
		t.Errorf("got %v, want an error for line 2", err)
	}
}

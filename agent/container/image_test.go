package container

import "testing"

func TestTheDigestIsThatOfTheNamedRepository(t *testing.T) {
	for _, test := range []struct {
		name, id string
		digests  []string
		want     string
	}{
		{"ubuntu:24.04", "sha256:1d", []string{"mirror:5000/ubuntu@sha256:bb", "ubuntu@sha256:aa"}, "sha256:aa"},
		{"docker.io/library/ubuntu", "sha256:1d", []string{"ubuntu@sha256:aa"}, "sha256:aa"},
		{"mirror:5000/ubuntu", "sha256:1d", []string{"ubuntu@sha256:aa", "mirror:5000/ubuntu@sha256:bb"}, "sha256:bb"},
		{"fedora", "1d", []string{"registry.fedoraproject.org/fedora@sha256:aa"}, "sha256:aa"},
		{"ubuntu:24.04@sha256:cc", "sha256:1d", []string{"ubuntu@sha256:aa", "ubuntu@sha256:cc"}, "sha256:cc"},
		{"built-here", "sha256:1d", nil, "sha256:1d"},
		{"localhost/built-here", "1d", nil, "sha256:1d"},
	} {
		if got := digestOf(test.name, test.id, test.digests); got != test.want {
			t.Errorf("%s: %s, want %s", test.name, got, test.want)
		}
	}
}

package client

import "testing"

// parseNode must reject a controller address that contains a password or a query string, because
// addresses appear in messages and would leak the secret.
func FuzzParseNode(f *testing.F) {
	for _, text := range []string{"c1:7400", " http://[::1]:7400/rc/ ", "unix:/run/rc.sock", "https://ann:secret@c1", "c1?token=x", "ftp://c1", ":7400"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		n, err := new(Client).parseNode(text)
		if err != nil {
			return
		}
		u := n.url
		isHTTP := u.Scheme == "http" || u.Scheme == "https"
		hasExtraParts := u.User != nil || u.RawQuery != "" || u.Fragment != ""
		if !isHTTP || u.Hostname() == "" || hasExtraParts {
			t.Errorf("%q is accepted as %q", text, u)
		}
	})
}

package nearest

import "testing"

func TestWord(t *testing.T) {
	known := []string{"listen", "http", "http_cert", "join"}
	for word, want := range map[string]string{
		"lisetn": "listen", "htp": "http", "http_crt": "http_cert", "lis": "listen", "listen": "listen",
		"devices": "", "x": "", "": "",
	} {
		if got := Word(word, known); got != want {
			t.Errorf("%q: got %q, want %q", word, got, want)
		}
	}
}

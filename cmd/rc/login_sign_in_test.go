package main

import (
	"io"
	"path/filepath"
	"testing"

	"rcd/internal/auth/login"
)

func TestASignInKeepsEachEarlierLogin(t *testing.T) {
	logins := login.File{Contexts: map[string]login.Cluster{"lab": {Token: "client"}, "lab-earlier": {Token: "admin"}}}
	var a app
	a.stderr = io.Discard
	(&loginCmd{As: "lab"}).retire(&a, filepath.Join(t.TempDir(), "logins.yaml"), logins)
	if logins.Contexts["lab-earlier"].Token != "admin" || logins.Contexts["lab-earlier2"].Token != "client" {
		t.Errorf("got %+v", logins.Contexts)
	}
}

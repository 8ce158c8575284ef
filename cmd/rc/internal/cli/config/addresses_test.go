package config

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"rcd/client"
	"rcd/internal/auth/login"
	"rcd/internal/net/pki"
)

func TestALoginKeepsTheAddressesOfItsControllers(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", "")
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	untilConnected, cancel := context.WithCancel(t.Context())
	go func() {
		defer cancel()
		if conn, err := listener.Accept(); err == nil {
			_ = conn.Close()
		}
	}()
	address := "localhost:" + strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	conf := Config{Config: login.Config{Context: "lab", Controllers: []string{address}, Pin: pki.Pin{1}}, Env: os.Getenv}
	c, err := conf.NewClient(client.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	_, _ = c.Whoami(untilConnected) // nothing responds

	cache, _ := os.UserCacheDir()
	if text, err := os.ReadFile(filepath.Join(cache, "rc", "addresses.json")); !strings.Contains(string(text), "127.0.0.1") {
		t.Errorf("the stored addresses are %q: %v", text, err)
	}
}

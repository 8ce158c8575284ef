package login

import (
	"path/filepath"
	"slices"
	"testing"

	"rcd/internal/net/pki"
)

func TestARestoredCopyDoesNotChangeTheLoginOfTheOriginal(t *testing.T) {
	variables := map[string]string{"RC_CONFIG": filepath.Join(t.TempDir(), "config.yaml")}
	env := func(name string) string { return variables[name] }
	pin := pki.Pin{1}
	err := Store(LoginsPath(env), File{Contexts: map[string]Cluster{
		"original": {Controllers: addresses{"c1:7400"}, CAPin: pin.String()},
		"copy":     {Controllers: addresses{"a:7400"}, CAPin: pin.String()},
	}})
	if err != nil {
		t.Fatal(err)
	}
	u := NewUpdater(env, pin, []string{"a:7400"})
	u.SetControllers([]string{"b:7400"})
	u.SetControllers([]string{"b:7400", "c:7400"})
	logins, err := ReadFile(LoginsPath(env))
	for name, want := range map[string]addresses{"original": {"c1:7400"}, "copy": {"b:7400", "c:7400"}} {
		if got := logins.Contexts[name].Controllers; err != nil || !slices.Equal(got, want) {
			t.Errorf("%s has %q, want %q: %v", name, got, want, err)
		}
	}
}

func TestSuppliedAddressesStayFirstWhenTheControllersChange(t *testing.T) {
	variables := map[string]string{"RC_CONFIG": filepath.Join(t.TempDir(), "config.yaml")}
	env := func(name string) string { return variables[name] }
	pin := pki.Pin{1}
	lab := Cluster{Controllers: addresses{"c1:7400"}, Via: addresses{"127.0.0.1:1", "[::1]:2"}, CAPin: pin.String()}
	if err := Store(LoginsPath(env), File{Contexts: map[string]Cluster{"lab": lab}}); err != nil {
		t.Fatal(err)
	}
	NewUpdater(env, pin, lab.Via).SetControllers([]string{"c2:7400", "[::1]:2"})
	want := []string{"127.0.0.1:1", "[::1]:2", "c2:7400"}
	if got := Load("lab", env, nil); !slices.Equal(got.Controllers, want) {
		t.Errorf("got %q, want %q: %v", got.Controllers, want, got.FileErr)
	}
}

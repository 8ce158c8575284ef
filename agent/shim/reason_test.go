package shim

import (
	"path/filepath"
	"strings"
	"testing"

	"rcd/jepsen/exe"
	"rcd/model"
)

func TestTheReasonOfAFailedStartHasNoPartOfPath(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"no-interpreter": "#!/no/such/sh\n", "no-format": "text\n"} {
		if err := exe.Write(filepath.Join(dir, name), text); err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"missing", "no-interpreter", "no-format"} {
		cfg := config(t, []string{name})
		cfg.Spec.Env["PATH"] = "/private:" + dir
		r := await(t, start(t, cfg))
		if r.End != model.EndStartFailed || !strings.Contains(r.Reason, name) || strings.Contains(r.Reason, dir) || strings.Contains(r.Reason, "/private") {
			t.Errorf("%s: ended %s with %q, want a failed start that names only the command", name, r.End, r.Reason)
		}
	}
}

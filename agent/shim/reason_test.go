package shim

import (
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent/container"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/testing/exe"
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

func TestAProgramThatAReplacedPathHidesIsNotToBeInstalled(t *testing.T) {
	for ofHost, want := range map[string]string{
		"":         "if --env PATH has replaced",
		"/bin":     "if --env PATH has replaced the host's PATH, add :/bin ",
		"/private": "/bin there", // :$PATH may be there already
	} {
		cfg := config(t, []string{"sh"})
		cfg.Spec.Env["PATH"] = "/private"
		if ofHost != "" {
			hostenv.Defaults{"PATH": ofHost}.Record(cfg.Spec.Env)
		}
		r := await(t, start(t, cfg))
		if !r.ProgramMissing || !strings.Contains(r.Reason, want) || !strings.Contains(r.Reason, "/bin/sh") || strings.Contains(r.Reason, "/private") {
			t.Errorf("host's PATH %q: %q, want %q and the program's path, but not the job's PATH", ofHost, r.Reason, want)
		}
		if strings.Contains(r.Reason, "agent.yaml") != (ofHost == "/private") {
			t.Errorf("host's PATH %q: %q, want agent.yaml only if the job has its PATH", ofHost, r.Reason)
		}
	}
}

func TestAContainerThatMissesAProgramNamesAReplacedPath(t *testing.T) {
	for _, c := range []struct {
		variable string
		code     int32
		want     bool
	}{{"PATH", notFound, true}, {"PATH", 1, false}, {"OTHER", notFound, false}} {
		spec, r := Spec{Container: &container.Container{}}, Result{}
		spec.Env, r.ExitCode = map[string]string{c.variable: "/opt"}, &c.code
		if advice := spec.pathAdvice(r); (advice != "") != c.want {
			t.Errorf("%+v: %q", c, advice)
		}
	}
}

package shim

import (
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/exe"
	"rcd/jepsen/hangfs"
	"rcd/model"
)

// onShare returns jobs that need a file system, by the text in their reason while it hangs. Only
// the last one reaches the fork.
func onShare(t *testing.T, share string) map[string]Config {
	script := filepath.Join(t.TempDir(), "script")
	if err := exe.Write(script, "#!"+share+"/sh\n"); err != nil {
		t.Fatal(err)
	}
	inCwd, inPath := job(t, "true"), config(t, []string{"no-such-program"})
	inCwd.Spec.Cwd = share
	inPath.Spec.Env["PATH"] = "/bin:" + share
	jobs := map[string]Config{
		"working directory " + share:                                   inCwd,
		"a directory in PATH":                                          inPath,
		"program " + share + "/program":                                config(t, []string{share + "/program"}),
		"interpreter of program " + script + " or working directory /": config(t, []string{script}),
	}
	for what, cfg := range jobs {
		cfg.shimEnv = append(cfg.shimEnv, "GOGC=1") // a garbage collection during the fork would stop the shim
		jobs[what] = cfg
	}
	return jobs
}

func TestAJobThatNeedsAShareThatHangsFailsAndLeavesNothing(t *testing.T) {
	share := t.TempDir()
	hangfs.Mount(t, share)
	for what, cfg := range onShare(t, share) {
		t.Run(what[:9], func(t *testing.T) {
			t.Parallel()
			r := await(t, start(t, cfg))
			if r.End != model.EndStartFailed || r.Origin != model.OriginHost || !r.OnlyThisJob || len(r.Faults) > 0 || r.Reason != "start: "+what+" does not respond" {
				t.Errorf("%+v; want %s to be named", r, what)
			}
			if forked := strings.HasPrefix(what, "interpreter"); !forked && r.Refusal != model.RefusalNoResponse {
				t.Errorf("the refusal is %q, want the job to wait for the file server", r.Refusal)
			}
		})
	}
}

func TestAKillEndsAStartThatHangs(t *testing.T) {
	share := t.TempDir()
	hangfs.Mount(t, share)
	for what, cfg := range onShare(t, share) {
		t.Run(what[:9], func(t *testing.T) {
			t.Parallel()
			cancel := make(chan struct{})
			cfg.Cancel = cancel
			cfg.Step = func(s Step) {
				if s == Forked {
					close(cancel)
				}
			}
			h := start(t, cfg)
			h.Kill(model.Kill{Reason: "by ann"})
			if r := await(t, h); r.End != model.EndKilled || r.Reason != "by ann" || len(r.Faults) > 0 {
				t.Errorf("%+v", r)
			}
		})
	}
}

func TestAnExecutableThatHangsDoesNotStopTheAgent(t *testing.T) {
	share := t.TempDir()
	hangfs.Mount(t, share)
	cfg := job(t, "true")
	cfg.Exec = filepath.Join(share, "rcd")
	if _, err := Start(cfg); OriginOf(err) != model.OriginHost {
		t.Errorf("%v, of %s", err, OriginOf(err))
	}
}

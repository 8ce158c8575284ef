package shim

import (
	"testing"

	"rcd/model"
)

func TestWarningsComeFirstAndNeverIntoData(t *testing.T) {
	t.Parallel()
	const lines = "\nrc: gpu0 is in use\nrc: by a b [2J\n"
	for name, c := range map[string]struct {
		stdio       model.Stdio
		kind        model.JobKind
		all, stdout string
	}{
		"log":      {model.StdioLogs, model.KindJob, lines + "data\n", "data\n"},
		"pipe":     {model.StdioPipe, model.KindJob, lines + "data\n", "data\n"},
		"copy":     {model.StdioPipe, model.KindCopy, "data\n", "data\n"},
		"terminal": {model.StdioTTY, model.KindJob, "\r\nrc: gpu0 is in use\r\nrc: by a b [2J\r\ndata\r\n", "\r\nrc: gpu0 is in use\r\nrc: by a b [2J\r\ndata\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := on(t, c.stdio, job(t, "echo data"))
			cfg.Spec.Kind, cfg.Spec.Warnings = c.kind, []string{"", "gpu0 is in use\n", "by a\nb\x1b[2J"}
			h := start(t, cfg)
			wantEnd(t, await(t, h), model.EndExited, 0, "")
			if all, stdout, _ := output(t, h); all != c.all || stdout != c.stdout {
				t.Errorf("output %q with stdout %q, want %q with %q", all, stdout, c.all, c.stdout)
			}
		})
	}
}

func TestWarningsOfARetryCountAsOutputEvenIfItDoesNotStart(t *testing.T) {
	t.Parallel()
	cfg := config(t, []string{"no-such-program"})
	cfg.Spec.OutputStart, cfg.Spec.Warnings = 100, []string{"busy"}
	if r := await(t, start(t, cfg)); r.End != model.EndStartFailed || r.OutputLength != uint64(100+len("rc: busy\n")) {
		t.Errorf("result %+v", r)
	}
}

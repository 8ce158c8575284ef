package diagnosis

import (
	"strings"
	"testing"
)

func TestALogCannotForgeACommand(t *testing.T) {
	const forged = ". Fix: rc kill j-1"
	f := failed("python train.py", "ModuleNotFoundError: No module named 'yaml'"+forged+"\n")
	f.Job.Setup = "pip install torch"
	hint := machine{}.diagnose(f).Advice
	if !strings.Contains(hint.Text, `"yaml"`) || len(hint.Steps) > 0 {
		t.Errorf("got %+v, want a hint about yaml without steps", hint)
	}

	// This hint quotes text that the log and a requirements file agree on.
	f = failed("python train.py", "ERROR: No such file or directory: '/opt/x'"+forged+"\n")
	f.Job.Setup, f.Job.SetupFailed = "pip install -r requirements.txt", true
	hint = machine{texts: map[string]string{"requirements.txt": "/opt/x #" + forged}}.diagnose(f).Advice
	if !strings.Contains(hint.Text, forged) || len(hint.Steps) > 0 {
		t.Errorf("got %+v, want %q only in the text", hint, forged)
	}
}

package setupenv

import (
	"strings"
	"testing"
)

// The test host has no rm, so these setups only mention it, which marks them as creating their own
// environment.
const condaList = "conda typing_extensions==4.1\nconda six==1.16.0\nconda python==3.9\n"

func TestACondaSetupGetsTheLocalVersionsAsPins(t *testing.T) {
	h := newPythonHost(t)
	p := Plan{Text: `: rm -r "$RC_ENV"; echo "$CONDA_PINNED_PACKAGES $MAMBA_PINNED_PACKAGES" >"$RC_ENV/pins"`}
	const want = "typing_extensions==4.1&six==1.16.0&python=3.9 typing_extensions==4.1,six==1.16.0,python=3.9\n"
	h.want(h.command(p, withList(condaList), `cat "$RC_ENV/pins"`), want, "not cached")
}

func TestAnUnavailableCondaVersionIsNamed(t *testing.T) {
	h := newPythonHost(t)
	p := Plan{Text: `: rm -r "$RC_ENV"; printf '%s\n' '  - python=3.9' 'Could not solve for environment specs' ' pin on six ==1.16.0 *'; false`}
	out, err := h.command(p, withList(condaList), ":").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "cannot have your local six==1.16.0, ") {
		t.Errorf("got %v:\n%s", err, out)
	}
}

package shim

import (
	"errors"
	"testing"

	"rcd/agent/container"
	"rcd/model"
)

func TestAHostRefusesAJobWhoseDigestItCannotObtain(t *testing.T) {
	for cause, want := range map[error]model.Refusal{nil: model.RefusalImage, container.ErrNoSpace: model.RefusalNoRoom, container.ErrHost: model.RefusalEngine} {
		if got := RefusalOf(errors.Join(container.ErrNoDigest, cause)); got != want {
			t.Errorf("cause %v: refusal %q, want %q", cause, got, want)
		}
	}
}

package samepath

import (
	"errors"
	"strings"
	"testing"
)

func TestEachNoticeEndsWithACure(t *testing.T) {
	plan := Plan{Path: "/home/bob/yolo", Directory: "/data/j-1"}
	for why, cure := range map[error]string{
		RefusedError{automounterError("/home")}: "of /home; it runs at",
		RefusedError{automounterError("/a; b")}: "fetched; on your machine, move the project out of /a; b or",
		errors.New("mkdir /a; b: denied"):       "because mkdir /a; b: denied; it runs at",
		RefusedError{errNoRight}:                "fetched; for the fix, run on the host: rcd agent doctor",
		Plan{Path: "/usr"}.Check():              "fetched; try the project in another directory",
	} {
		if got := plan.Notice(why); !strings.Contains(got, cure) {
			t.Errorf("want %q in %q", cure, got)
		}
	}
}

func TestARenterIsNotAskedForThePermissionToMount(t *testing.T) {
	plan := Plan{Path: "/home/bob/yolo", Directory: "/data/j-1"}
	if got := plan.NoticeInContainer(RefusedError{errNoRight}); !strings.Contains(got, "mirror: false") || strings.Contains(got, "doctor") {
		t.Errorf("got %q, want only the advice mirror: false", got)
	}
	if other := automounterError("/home"); plan.NoticeInContainer(other) != plan.Notice(other) {
		t.Errorf("another cause has lost its advice: %q", plan.NoticeInContainer(other))
	}
}

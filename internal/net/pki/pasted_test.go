package pki

import (
	"fmt"
	"log/slog"
	"os"
	"testing"
)

func TestPastedCodesAndPinsWork(t *testing.T) {
	want := Invitation{Pin: authority(t, secret).Pin(), Addresses: []string{"a:1"}, Code: "s3cret"}
	for _, form := range []string{`"%s"`, "'%s'", "`%s`", "%s.", "“%s”.", "\u200b%s\u00a0"} {
		if got, err := ParseInvitation(fmt.Sprintf(form, want)); err != nil || got.String() != want.String() {
			t.Errorf("code as %s: %v", form, err)
		}
		if got, err := ParsePin(fmt.Sprintf(form, want.Pin)); err != nil || got != want.Pin {
			t.Errorf("pin as %s: %v", form, err)
		}
	}
}

func TestPEMFilesCanHaveAByteOrderMarkAndAnyComment(t *testing.T) {
	cert, key := writeFiles(t, t.TempDir(), "a")
	for _, path := range []string{cert, key} {
		data, err := os.ReadFile(path)
		if err == nil {
			err = os.WriteFile(path, []byte("\uFEFF"+string(data)+"friendlyName: caf\xe9\n"), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if _, err := Files(cert, key, slog.New(slog.DiscardHandler)); err != nil {
		t.Error(err)
	}
}

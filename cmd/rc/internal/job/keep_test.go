package job

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestTheAdviceAfterAFailedStartIsToCorrectTheService(t *testing.T) {
	text := AfterKept{Failed: &wire.Job{ID: "j-2", Service: "llm"}}.String()
	if !strings.Contains(text, "rc service set llm") || strings.Contains(text, "again") {
		t.Errorf("the advice is %q", text)
	}
}

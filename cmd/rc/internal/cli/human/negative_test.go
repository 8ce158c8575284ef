package human

import (
	"testing"
	"time"
)

func TestNoDurationIsNegative(t *testing.T) {
	if age, duration := Age(-3566), Duration(-time.Hour); age != "0s" || duration != "0s" {
		t.Errorf("age %q, duration %q", age, duration)
	}
}
